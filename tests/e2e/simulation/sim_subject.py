# SPDX-License-Identifier: Apache-2.0
"""Which rows are a person's, by the application's maps, and which of them a link without a decision keeps."""
import dataclasses

from sim_application import FORMER_ADDRESSES, PROFILES, addresses_of
from sim_rows import keys_of, with_ancestors, with_descendants

SHARER = 3  # whose profile and former address are also somebody else's, for as long as that person is there


@dataclasses.dataclass(frozen=True)
class Subject:
    """A person as far as the database tells. If their rows were deleted earlier, drover may learn more from archives,
    so it may take all that is `truly()` theirs."""
    person: int
    emails: frozenset
    has_id: bool = True
    profile: int = None
    former_email: str = None

    @classmethod
    def look_up(cls, rows, person, email=None, has_id=True):
        stored = {rows[key]["email"] for key in keys_of(rows, "addresses") if rows[key]["person_id"] == person}
        stored.add(rows.get(("people", person), {}).get("email"))
        if not has_id and email not in stored:
            return cls(person, frozenset([email]), False)
        account = rows.get(("people", person), {}) if person != SHARER else {}
        return cls(person, frozenset({*stored, email} - {None}), True, account.get("profile_id"),
                   account.get("former_email"))

    def truly(self):
        return Subject(self.person, frozenset(addresses_of(self.person)), True, PROFILES[self.person],
                       FORMER_ADDRESSES.get(self.person))

    def without_shared(self, rows):
        """A profile or a former address is not theirs while somebody else has it too."""
        profiles = {rows[key].get("profile_id") for key in keys_of(rows, "people") if key[1] != self.person}
        emails = {rows[key]["email"] for key in keys_of(rows, "addresses")}
        is_taken = self.former_email in emails or not keys_of(rows, "profiles")
        return dataclasses.replace(self, profile=None if self.profile in profiles else self.profile,
                                   former_email=None if is_taken else self.former_email)

    def has_address_in(self, row):
        return row.get("email") in {*self.emails, self.former_email} - {None}

    def owns(self, key, row):
        if key[0] == "newsletter":  # it is not in the map
            return False
        if key[0] == "profiles":
            return key[1] == self.profile
        if key[0] == "badges":
            return row["profile_id"] == self.profile
        has_their_id = key == ("people", self.person) or self.person in (row.get("person_id"), row.get("uploader_id"))
        return (self.has_id and has_their_id) or self.has_address_in(row)

    def items(self, rows):
        """What the map says is theirs once all links are decided."""
        alone = self.without_shared(rows)
        owned = {key for key, row in rows.items() if alone.owns(key, row)}
        return owned | with_descendants(rows, keys_of(owned, "orders") + keys_of(owned, "uploads"))

    def undecided_items(self, rows, tables):
        return {key for key in self.items(rows) if key[0] in tables}

    def blocked(self, rows, tables):
        """The rows at both ends of the links without a decision, and the rows on the way to them."""
        keys = with_ancestors(rows, self.undecided_items(rows, tables))
        return keys.difference(keys_of(keys, "profiles"))
