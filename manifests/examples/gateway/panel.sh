# Shows the time and the latest weight.
until xwd -silent -root -out /dev/null; do sleep 1; done
mosquitto_sub -h broker -t scale/weight | while read -r weight; do
	[[ $window ]] && kill "$window"
	xclock -digital -face sans-48 -title "$weight" -strftime "%H:%M  $weight" &
	window=$!
done
