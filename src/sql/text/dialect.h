/* SPDX-License-Identifier: Apache-2.0 */
/* The dialects of SQL. MySQL counts as MariaDB. */
#pragma once

enum dr_dialect { DR_SQL_MARIADB, DR_SQL_POSTGRES, DR_SQL_SQLITE };

enum { DR_SQL_DIALECTS = DR_SQL_SQLITE + 1 };
