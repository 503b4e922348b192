# Stores the archiver's new login in the Secret $SECRET, in place of the previous one.

login=/new/login/client.properties
send_secret POST "$secrets" archive.properties $login
[ "$status" != 409 ] || send_secret PUT "$secrets/$SECRET" archive.properties $login
case $status in
200 | 201) echo "Stored the archiver's login in the Secret $SECRET." ;;
*)
  echo "Cannot store the archiver's login in the Secret $SECRET. The HTTP status is $status."
  exit 1
  ;;
esac
