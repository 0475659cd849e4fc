/* SPDX-License-Identifier: Apache-2.0 */
/* Holds the service that the erasing kind registers at start-up. */
#include "engine/privacy/subject/subject.h"

#include <assert.h>

static const struct dr_subject_service *registered;

void dr_subject_service_register(const struct dr_subject_service *service)
{
    registered = service;
}

const struct dr_subject_service *dr_subject_service(void)
{
    assert(registered != nullptr);
    return registered;
}
