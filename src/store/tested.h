/* SPDX-License-Identifier: Apache-2.0 */
/* The newest versions of servers with which drover was tested. Pure. */
#pragma once

#include "store/store.h"

/* The newest tested version of its product, if the server is newer than that; otherwise NULL. */
const char *dr_store_outgrown_version(const struct dr_store_identity *server);
