# Generated from packaging/helm/quorate/files/check-secret.sh by packaging/helm/generate. Do not edit.
# Refuses an upgrade that would add, remove or replace the secret in one step, because a restarted
# pod could not reach the others.
#
# PROTECTION is what the new pods get. GENERATED_SECRET is the Secret that the next Job creates if
# it is absent, or empty.

# Like read_object, but treats an object that is being deleted as absent.
read_lasting_object() {
  read_object "$1" && [ -z "$(field deletionTimestamp "$object")" ]
}

contains() {
  case $object in *"$1"*) ;; *) return 1 ;; esac
}

# The pods can differ from the StatefulSet during a restart, and can outlast it.
is_secret_in_use=false
for url in "$stateful_set" $(seq 0 4 | sed "s|^|$pods/$NAME-|"); do
  read_lasting_object "$url" || continue
  if contains '"--secret='; then
    is_secret_in_use=true
    case $PROTECTION in
    open | certificates) contains =quorate.plaintext.peers=true || refuse "$REFUSAL." ;;
    esac
  elif [ "$PROTECTION" = secret ]; then
    refuse "$REFUSAL."
  fi
done

if [ -z "$GENERATED_SECRET" ] || read_object "$secrets/$GENERATED_SECRET"; then
  exit 0
fi
advice='See "A lost secret" in docs/deploy/helm.md.'
if $is_secret_in_use; then
  refuse "The voters use a secret, but the Secret $GENERATED_SECRET does not exist." \
    "Create it again from your copy, or set secret.existingName. $advice"
fi
[ "$PROTECTION" = secret ] || exit 0
for index in $(seq 0 4); do
  claim=data-$NAME-$index
  if read_lasting_object "$core/persistentvolumeclaims/$claim"; then
    refuse "The claim $claim exists, but the Secret $GENERATED_SECRET does not." \
      'If the claim is from an open release, set insecure=true or secret.migration=start.' \
      "Otherwise create the Secret, or delete the claims to start without their data. $advice"
  fi
done
