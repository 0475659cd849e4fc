# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=sh disable=SC2034
# The oldest version of each tool. Scripts, the Makefile and CMake all read this file, so keep it to NAME=NUMBER.
# CMake's own version is in CMakeLists.txt, and Python's in .python-version.
GCC_VERSION=16
CLANG_VERSION=22
NODE_VERSION=26
