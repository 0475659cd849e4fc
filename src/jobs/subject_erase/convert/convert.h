/* SPDX-License-Identifier: Apache-2.0 */
/* Converts maps before version 3. Any thread. */
#pragma once

#include "engine/privacy/subject/subject.h"

/* dr_subject_service.convert */
DR_MUST enum dr_code subject_convert_map(const struct dr_subject_map *old, json_t **out,
                                         struct dr_err *err);
/* dr_subject_service.renew */
DR_MUST enum dr_code subject_renew_map(struct dr_subject_map **map, enum dr_subject_purpose purpose,
                                       struct dr_err *err);
