/**
 * The freeze monitor of a service: a small shell process that has the service killed when its event loop stands still.
 * It runs only if something restarts the service, which is systemd or the process that has set `RESTART_NOTE_VARIABLE`.
 * See "Frozen processes" in apps/daemon/src/modules/cluster/supervisor/DESIGN.md.
 */
import type { Socket } from 'node:net';
import { withParentDeathSignal } from '@quorate/etcd/child-command';
import type { Environment } from '@quorate/kit/environment';
import { execWithInput } from '@quorate/kit/exec-ipc';

/** Names the file that the monitor creates when it kills a service that systemd does not run. */
export const RESTART_NOTE_VARIABLE = 'FREEZE_MONITOR_NOTE';

const BEAT_EVERY_MS = 2_000;
/** The monitor looks at a silent service at this interval, which must be well below `WatchdogSec`. */
const LOOK_EVERY_SECONDS = 3;
const FROZEN_AFTER_SECONDS = 5;
/** While the service waits for the CPU or a disk, the monitor may have to wait too. */
const BUSY_TIMEOUT_FACTOR = 8;

/**
 * `lost` counts, in hundredths of a second, the silent time in which the service could have responded. A running
 * service is charged half of the CPU time of its main thread, so a starved one is charged almost nothing. One that waits
 * for a disk is not charged, and neither is one whose supervisor is stopped too. The fields are those of proc_pid_stat(5).
 * Node.js cannot send to systemd's datagram socket, so the script also feeds the unit's watchdog.
 */
const SCRIPT = `pid=$1 note=$2 lost=0 cpu=0
look() { read -r stat < "$1" && set -- \${stat##*) } && state=$1 parent=$2 ticks=$((\${12} + \${13})); } 2> /dev/null
waits_for_disk() { for task in /proc/$pid/task/*; do look "$task/stat" && [ $state = D ] && return; done; }
is_supervisor_stopped() { look "/proc/$parent/stat" && [ $state = T ]; }
while :; do
  read -r -t ${LOOK_EVERY_SECONDS}
  status=$? factor=1
  [ $status != 1 ] && look "/proc/$pid/task/$pid/stat" || exit
  used=$((ticks - cpu)) cpu=$ticks
  if [ $status = 0 ]; then lost=0
  elif [ $state = R ]; then lost=$((lost + used / 2)) factor=${BUSY_TIMEOUT_FACTOR}
  elif [ $state != T ] && waits_for_disk || is_supervisor_stopped; then factor=${BUSY_TIMEOUT_FACTOR}
  else lost=$((lost + ${LOOK_EVERY_SECONDS * 100}))
  fi
  [ $lost -lt ${FROZEN_AFTER_SECONDS * 100} ] || break
  [ "$note" ] || systemd-notify WATCHDOG=1 WATCHDOG_USEC=$((WATCHDOG_USEC * factor))
done
[ "$note" ] || exec systemd-notify WATCHDOG=trigger
umask 077
mkdir -p "\${note%/*}" && : > "$note" &
kill -KILL $pid
`;

/** Starts the monitor of this process, and replaces it if it exits. It does not keep the process from exiting. */
export const startFreezeMonitor = async (env: Environment): Promise<void> => {
  const { NOTIFY_SOCKET, WATCHDOG_PID, WATCHDOG_USEC, [RESTART_NOTE_VARIABLE]: note } = env;
  const hasWatchdog = NOTIFY_SOCKET && WATCHDOG_USEC && WATCHDOG_PID === String(process.pid);
  if (process.platform !== 'linux' || !(hasWatchdog || note)) return;
  const PATH = '/usr/sbin:/usr/bin:/sbin:/bin';
  // With a socket as its input, bash would read ~/.bashrc.
  const script = ['--norc', '-c', SCRIPT, 'quorate-freeze-monitor', String(process.pid), hasWatchdog ? '' : `${note}`];
  const { file, args } = await withParentDeathSignal({ file: 'bash', args: script }, { path: PATH, by: 'SIGKILL' });
  let input: Socket | null = null;
  const beat = (): void => {
    try {
      if (!input?.writable)
        input = execWithInput(file, args, { PATH, ...(hasWatchdog && { NOTIFY_SOCKET, WATCHDOG_USEC }) });
      input.write('\n');
    } catch {
      // The host has no free process or file now. The next beat tries again.
    }
  };
  beat();
  // A loop would keep the process alive, and its signal would end the beats during a slow shutdown.
  setInterval(beat, BEAT_EVERY_MS).unref();
};
