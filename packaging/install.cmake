# SPDX-License-Identifier: Apache-2.0
# What `make install` and `make package` install. Each component is one Debian package.
# The target "installed" links the library's objects a second time, as a core and modules (src/base/module.h).
set(STAGE ${CMAKE_BINARY_DIR}/installed)
add_custom_target(installed)

set(CORE_SOURCES ${DROVER_SOURCES} ${PROTO_SOURCES})

# Moves the sources that match out of the core, into a module that has only the libraries they call.
# The remaining arguments are the files that take their place in the core.
macro(module switch name package pattern)
    if(DROVER_MODULES AND ${switch})
        set(sources ${CORE_SOURCES})
        list(FILTER sources INCLUDE REGEX "${pattern}")
        list(REMOVE_ITEM sources src/tokenserver/options.c) # read before its module is loaded
        list(REMOVE_ITEM CORE_SOURCES ${sources})
        list(TRANSFORM sources REPLACE "^.*/api_proto/" "api_proto/")
        list(JOIN sources "|" objects)
        list(APPEND MODULE_OBJECTS ${objects})
        list(APPEND LOADERS ${ARGN})
        add_library(module_${name} MODULE EXCLUDE_FROM_ALL "$<FILTER:$<TARGET_OBJECTS:libdrover>,INCLUDE,${objects}>")
        set_target_properties(module_${name} PROPERTIES PREFIX "" OUTPUT_NAME ${name}-${PROJECT_VERSION}
            LINKER_LANGUAGE C LIBRARY_OUTPUT_DIRECTORY ${STAGE}/lib/drover)
        target_link_options(module_${name} PRIVATE LINKER:--as-needed,-Bsymbolic)
        target_link_libraries(module_${name} PRIVATE libraries m)
        add_dependencies(installed module_${name})
        install(TARGETS module_${name} DESTINATION lib/drover COMPONENT ${package})
    endif()
endmacro()
set(ADAPTERS src/adapters/adapters_loader.c)
module(DROVER_STORE_REDIS redis drover-redis "^src/adapters/redis/" ${ADAPTERS})
module(DROVER_STORE_MONGODB mongodb drover-mongodb "^src/adapters/mongodb/" ${ADAPTERS})
module(DROVER_STORE_MARIADB mariadb drover-mariadb "^src/sql/mariadb/" ${ADAPTERS})
module(DROVER_STORE_POSTGRES postgresql drover-postgresql "^src/sql/postgres/" ${ADAPTERS})
module(DROVER_STORE_MANTICORE manticore drover-manticore "^src/adapters/manticore/" ${ADAPTERS})
module(DROVER_GRPC collections drover-collections "${DROVER_GRPC_SOURCES}|/api_proto/" src/api/grpc_loader.c)
# These belong to the core package. As modules they spare short commands the start-up of two TLS libraries.
module(DROVER_HTTP http drover "^src/net/http/" src/net/http/http_loader.c)
module(DROVER_S3 s3 drover "^src/net/s3/" src/net/s3/s3_loader.c)
module(DROVER_TOKENSERVER tokenserver drover "^src/tokenserver/" src/tokenserver/purge_loader.c)
if(DROVER_RAFT)
    module(DROVER_API daemon drover "^src/(api/|${RAFT_SOURCES})"
        src/api/serve_loader.c src/collections/cluster/cluster_loader.c)
endif()

add_executable(core EXCLUDE_FROM_ALL src/drover/main.c)
if(LOADERS)
    list(JOIN MODULE_OBJECTS "|" objects)
    target_sources(core PRIVATE ${LOADERS} "$<FILTER:$<TARGET_OBJECTS:libdrover>,EXCLUDE,${objects}>")
endif()
target_link_options(core PRIVATE LINKER:--as-needed)
target_link_libraries(core PRIVATE libdrover)
set_target_properties(core PROPERTIES OUTPUT_NAME drover ENABLE_EXPORTS ON RUNTIME_OUTPUT_DIRECTORY ${STAGE}/bin)
add_custom_command(TARGET core POST_BUILD COMMAND ${CMAKE_SOURCE_DIR}/packaging/manuals.sh ${STAGE} VERBATIM)
add_dependencies(installed core)

set(CMAKE_INSTALL_DEFAULT_COMPONENT_NAME drover)
install(TARGETS core DESTINATION bin)
install(DIRECTORY DESTINATION lib/drover)
install(DIRECTORY ${STAGE}/share/ DESTINATION share)
install(FILES packaging/drover.service DESTINATION lib/systemd/system)
install(FILES packaging/sysusers.conf DESTINATION lib/sysusers.d RENAME drover.conf)
# The manual, and every file that it links to, at the same relative paths as in a clone.
install(FILES README.md CHANGELOG.md CONTRIBUTING.md SECURITY.md LICENSE DESTINATION share/doc/drover)
install(DIRECTORY docs DESTINATION share/doc/drover)
install(DIRECTORY api/proto DESTINATION share/doc/drover/api)
foreach(file bench/README.md bench/application.svg clients/drover_table.py packaging/helm/values.yaml
        tests/support/read_archive.py)
    cmake_path(GET file PARENT_PATH folder)
    install(FILES ${file} DESTINATION share/doc/drover/${folder})
endforeach()
install(FILES packaging/drover.json packaging/logrotate clients/drover_table.py DESTINATION share/drover)
