# Stores the new secret in the Secret $SECRET, unless that exists. The account cannot replace it.

send_secret POST "$secrets" secret /new/secret
case $status in
201) echo "Created the Secret $SECRET. Keep a copy of it." ;;
409) echo "The Secret $SECRET exists, and stays as it is." ;;
*) refuse "Cannot create the Secret $SECRET. The HTTP status is $status." ;;
esac
