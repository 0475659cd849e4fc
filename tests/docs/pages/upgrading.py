# SPDX-License-Identifier: Apache-2.0
"""A data folder with a finished operation. tests/released covers folders of older versions."""
import samples


def prepare(host):
    samples.app_db(host)
    host.run("drover sql purge --url sqlite:app.db --table sessions --where 'id <= 500'")


def check(host):
    assert "main.sessions" in host.output, host.output
