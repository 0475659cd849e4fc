/* SPDX-License-Identifier: Apache-2.0 */
/* What the files of this folder share. */
#ifndef DR_ENGINE_CUSTODY_CUSTODY_PRIVATE_H
#define DR_ENGINE_CUSTODY_CUSTODY_PRIVATE_H

/* Held while a manifest is written or an archive is removed, so that neither undoes the other. */
void custody_lock(void);
void custody_unlock(void);

#endif
