# SPDX-License-Identifier: Apache-2.0
# Turns a text file into a header with one C string: cmake -DFROM=file -DTO=header -DNAME=name -P embed.cmake
file(READ "${FROM}" text)
if(FROM MATCHES "\\.sql$")
    # The comment lines at the top are for the reader and need not travel with every statement.
    if(text MATCHES "^((--[^\n]*)?\n)+")
        string(LENGTH "${CMAKE_MATCH_0}" length)
        string(SUBSTRING "${text}" ${length} -1 text)
    endif()
    string(STRIP "${text}" text)
endif()
string(REPLACE "\\" "\\\\" text "${text}")
string(REPLACE "\"" "\\\"" text "${text}")
string(REPLACE "?" "\\?" text "${text}") # no trigraphs
string(REPLACE "\n" "\\n\" \\\n\"" text "${text}")
# The macro lets a statement get its last clause in C.
string(TOUPPER "${NAME}" MACRO)
file(WRITE "${TO}" "#pragma once\n#define ${MACRO} \\\n\"${text}\"\nstatic const char ${NAME}[] = ${MACRO};\n")
