# SPDX-License-Identifier: Apache-2.0
# Decides which optional parts are built, and removes the others from DROVER_SOURCES.
# Only the files that need a part's options get them, so leaving a part out recompiles few files.
# Results: the target `libraries`, DROVER_PARTS, generated/parts.h for base/build.c, and left-out.txt for `make`.
include(tools/libraries.cmake)

set(USED_LIBRARIES ${REQUIRED_LIBRARIES})
foreach(name IN LISTS REQUIRED_LIBRARIES)
    list(APPEND MUST_INSTALL ${${name}_LACK})
    add_compile_options(${${name}_CFLAGS})
endforeach()

# The descriptions of the stores are in every build, and never in a module.
set(DESCRIPTIONS ${DROVER_SOURCES})
list(FILTER DESCRIPTIONS INCLUDE REGEX "^src/adapters/[^/]+/description/")
list(REMOVE_ITEM DROVER_SOURCES ${DESCRIPTIONS})

# part(SWITCH TITLE SOURCES [LIBRARIES...] [NEEDS switch...]): SOURCES is a pattern for files below src/.
# A part is left out if its switch is off, if a library is lacking, or if a part that it needs is left out.
macro(part switch title sources)
    cmake_parse_arguments(arg "" "" NEEDS ${ARGN})
    set(lacks "")
    set(options "")
    if(NOT ${switch})
        set(options -D${switch}=ON)
    endif()
    foreach(other IN LISTS arg_UNPARSED_ARGUMENTS arg_NEEDS)
        list(APPEND lacks ${${other}_LACK})
        list(APPEND options ${${other}_OPTIONS})
    endforeach()
    list(REMOVE_DUPLICATES lacks)
    set(${switch}_LACK ${lacks})
    set(${switch}_OPTIONS ${options})
    set(${switch}_SOURCES "${sources}")
    list(APPEND ALL_SWITCHES ${switch})
    if(NOT options AND (DROVER_TESTS OR DROVER_FUZZ OR DROVER_REQUIRE_PARTS))
        list(APPEND MUST_INSTALL ${lacks})
    endif()
    if(lacks OR options)
        set(${switch} OFF)
        list(FILTER DROVER_SOURCES EXCLUDE REGEX "^src/(${sources})")
        note_left_out(${switch} "${title}")
    else()
        list(APPEND DROVER_PARTS ${switch})
        list(APPEND USED_LIBRARIES ${arg_UNPARSED_ARGUMENTS})
        add_library_options("${sources}" ${arg_UNPARSED_ARGUMENTS})
    endif()
endmacro()

function(add_library_options pattern)
    list(FILTER DROVER_SOURCES INCLUDE REGEX "^src/(${pattern})")
    foreach(name IN LISTS ARGN)
        set_property(SOURCE ${DROVER_SOURCES} APPEND PROPERTY COMPILE_OPTIONS ${${name}_CFLAGS})
    endforeach()
endfunction()

# Words the advice once, for both `make` and the program.
function(note_left_out switch title)
    set(advice "build drover again")
    if(${switch}_LACK)
        list(JOIN ${switch}_LACK ", " text)
        set(advice "install ${text} and ${advice}")
    endif()
    if(${switch}_OPTIONS)
        list(REMOVE_DUPLICATES ${switch}_OPTIONS)
        list(JOIN ${switch}_OPTIONS " " text)
        string(APPEND advice " with ${text}")
    endif()
    set(${switch}_ADVICE "this build has no ${title}; ${advice}" PARENT_SCOPE)
    set(LEFT_OUT_TEXT "${LEFT_OUT_TEXT}left out: ${title}; ${advice}\n" PARENT_SCOPE)
endfunction()

# Requests to others: the token server's nodes, the peers of a catalog, a daemon's API, stores, webhooks.
if(NOT DEFINED DROVER_HTTP AND (DROVER_TOKENSERVER OR DROVER_RAFT OR DROVER_STORE_QDRANT OR DROVER_STORE_OPENSEARCH OR DROVER_S3))
    set(DROVER_HTTP ON)
endif()
set(RAFT_SOURCES "raft/(ask|contact|filter|loop|machine|node|quiet|rejoin|transport|wire)|collections/(cluster|peer|points|storage)/")

part(DROVER_STORE_SQLITE "SQLite adapter" "adapters/sqlite/")
part(DROVER_STORE_REDIS "Redis adapter" "adapters/redis/" hiredis libssl libcrypto)
part(DROVER_STORE_MONGODB "MongoDB adapter" "adapters/mongodb/" libmongoc-1.0 libcrypto)
part(DROVER_STORE_MARIADB "MariaDB and MySQL adapter" "sql/mariadb/" libmariadb)
part(DROVER_STORE_POSTGRES "PostgreSQL adapter" "sql/postgres/" libpq)
part(DROVER_STORE_MANTICORE "Manticore adapter" "adapters/manticore/" libmariadb)
part(DROVER_HTTP "HTTP client" "net/http/" libcurl)
part(DROVER_STORE_QDRANT "Qdrant adapter" "adapters/qdrant/qdrant_store" NEEDS DROVER_HTTP)
part(DROVER_STORE_OPENSEARCH "OpenSearch and Elasticsearch adapter" "adapters/opensearch/|net/service/" NEEDS DROVER_HTTP)
part(DROVER_S3 "S3 client" "net/s3/" libcrypto expat NEEDS DROVER_HTTP)
part(DROVER_TOKENSERVER "token server purge" "tokenserver/" libcrypto NEEDS DROVER_HTTP)
part(DROVER_API "HTTP API" "api/" libmicrohttpd)
part(DROVER_RAFT "catalog" "${RAFT_SOURCES}" raft libuv libssl libcrypto NEEDS DROVER_HTTP)
part(DROVER_GRPC "gRPC interface" "api/grpc_(json|methods|server|shapes)" grpc libprotobuf-c protoc-c
    NEEDS DROVER_API DROVER_RAFT)
if(NOT (DROVER_STORE_MARIADB OR DROVER_STORE_POSTGRES))
    list(FILTER DROVER_SOURCES EXCLUDE REGEX "^src/adapters/postgres_mysql/")
endif()
if(NOT DROVER_S3)
    list(APPEND DROVER_SOURCES src/net/s3/s3_loader.c) # refuses every bucket
endif()

if(MUST_INSTALL)
    list(REMOVE_DUPLICATES MUST_INSTALL)
    list(JOIN MUST_INSTALL "\n  " text)
    message(FATAL_ERROR "This build needs these libraries, by their pkg-config names:\n  ${text}\n")
endif()
file(WRITE ${CMAKE_BINARY_DIR}/left-out.txt "${LEFT_OUT_TEXT}")

# Every library in use: its link options, and its compiler options for programs such as the tests.
add_library(libraries INTERFACE)
list(REMOVE_DUPLICATES USED_LIBRARIES)
foreach(name IN LISTS USED_LIBRARIES)
    target_compile_options(libraries INTERFACE ${${name}_CFLAGS})
    foreach(word IN LISTS ${name}_LIBS)
        if(word MATCHES "^-L(.*[^/])")
            target_link_directories(libraries INTERFACE ${CMAKE_MATCH_1}) # also searched at run time
        else()
            target_link_libraries(libraries INTERFACE ${word})
        endif()
    endforeach()
endforeach()

# A switch is defined for the files of src/ that name it. After adding a first #ifdef to a file, configure again.
list(JOIN ALL_SWITCHES "|" pattern)
execute_process(COMMAND grep -rowE --include=*.c --include=*.h "${pattern}" src
    WORKING_DIRECTORY ${CMAKE_SOURCE_DIR} OUTPUT_VARIABLE uses COMMAND_ERROR_IS_FATAL ANY)
string(REGEX MATCHALL "[^\n]+" uses "${uses}")
foreach(use IN LISTS uses)
    if(NOT use MATCHES "^(.*[.]c):(.*)")
        message(FATAL_ERROR "${use}: only C files may name the switch of a part")
    elseif(CMAKE_MATCH_2 IN_LIST DROVER_PARTS)
        set_property(SOURCE ${CMAKE_MATCH_1} APPEND PROPERTY COMPILE_DEFINITIONS ${CMAKE_MATCH_2})
    endif()
endforeach()

set(rows "")
foreach(switch IN LISTS ALL_SWITCHES)
    string(REGEX REPLACE "^DROVER_(STORE_)?" "" name ${switch})
    string(TOLOWER ${name} name)
    if(${switch})
        list(APPEND BUILT_IN ${name})
    else()
        list(APPEND LEFT_OUT ${name})
        string(REGEX REPLACE "[\\\"]" "\\\\\\0" advice "${${switch}_ADVICE}")
        string(APPEND rows "{\"${name}\", \"${advice}\"}, ")
    endif()
endforeach()
list(JOIN BUILT_IN " " BUILT_IN)
list(JOIN LEFT_OUT " " LEFT_OUT)
file(CONFIGURE OUTPUT generated/parts.h @ONLY CONTENT [[
#define PARTS_BUILT_IN "@BUILT_IN@"
#define PARTS_LEFT_OUT "@LEFT_OUT@"
#define PARTS_ADVICE {@rows@{nullptr, nullptr}}
]])
