"""librdkafka's admin client adds a user and a rule, lists them, and removes them again."""

import sys

from confluent_kafka.admin import (
    AclBinding,
    AclBindingFilter,
    AdminClient,
    ScramCredentialInfo,
    ScramMechanism,
    UserScramCredentialDeletion,
    UserScramCredentialUpsertion,
)

MECHANISM = ScramMechanism.SCRAM_SHA_512

admin = AdminClient({"bootstrap.servers": sys.argv[1]})
rule = AclBinding("group", "app-", "prefixed", "User:bob", "*", "read", "allow")
of_bob = AclBindingFilter("any", None, "any", "User:bob", None, "any", "any")


def show() -> None:
    users = admin.describe_user_scram_credentials().result()
    print(sorted(users), admin.describe_acls(of_bob).result() == [rule])


password = UserScramCredentialUpsertion("bob", ScramCredentialInfo(MECHANISM, 4096), b"secret")
admin.alter_user_scram_credentials([password])["bob"].result()
admin.create_acls([rule])[rule].result()
show()
admin.alter_user_scram_credentials([UserScramCredentialDeletion("bob", MECHANISM)])["bob"].result()
print(admin.delete_acls([of_bob])[of_bob].result() == [rule])
show()
