# SPDX-License-Identifier: Apache-2.0
apiVersion: v2
name: drover
description: Deletes and changes data in live databases, with an undo
version: 0.7.0
appVersion: 0.7.0
kubeVersion: ">=1.27.0-0"
