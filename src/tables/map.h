/* SPDX-License-Identifier: Apache-2.0 */
/* Tells purges where the shards of a table are (store/sharded.h). */
#pragma once

/* Borrows `data_dir`. Call it before any thread starts. */
void dr_table_map_use_folder(const char *data_dir);
