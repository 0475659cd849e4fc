/* SPDX-License-Identifier: Apache-2.0 */
/* Says whether this build has ASan (DR_HAS_ASAN), or any sanitizer (DR_IS_SANITIZED). */
#pragma once

#ifdef __has_feature
#define DR_HAS_FEATURE(name) __has_feature(name)
#else
#define DR_HAS_FEATURE(name) 0
#endif

#if defined(__SANITIZE_ADDRESS__) || DR_HAS_FEATURE(address_sanitizer)
#define DR_HAS_ASAN
#endif
#if defined(DR_HAS_ASAN) || defined(__SANITIZE_THREAD__) || DR_HAS_FEATURE(thread_sanitizer)
#define DR_IS_SANITIZED
#endif
