/* SPDX-License-Identifier: Apache-2.0 */
/* A server that is reached over HTTP with the login of its URL; see README.md. One thread each. */
#pragma once

#include "net/http/http.h"

struct dr_service;

/* `port` is the default. `aws_name` is the service in Amazon's signature, and outlives *out. Sends
 * nothing. Close *out in any case. */
DR_MUST enum dr_code dr_service_open(const char *url, uint32_t port, const char *aws_name,
                                     struct dr_service **out, struct dr_err *err);
void dr_service_close(struct dr_service *s); /* accepts NULL */

/* Sends a request whose `url` is an encoded path, and waits for an answer of any status. Without
 * one, it is DR_UNKNOWN if a request with `is_once` may have arrived. Free out->body in any case.
 */
DR_MUST enum dr_code dr_service_run(struct dr_service *s, struct dr_http_request request,
                                    struct dr_http_answer *out, struct dr_err *err);
