/* SPDX-License-Identifier: Apache-2.0 */
/* The encodings other than SQL rows. */
#include "archive/rows/decoder_private.h"

const struct rows_decoder *const rows_decoders[] = {NULL};
