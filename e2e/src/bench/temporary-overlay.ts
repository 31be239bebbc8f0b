/**
 * Lets the setup benchmarks run as if Chromium had never been installed. A setup that runs as root may install
 * Chromium, which would speed up the next run. Each run therefore gets a temporary overlay of the root file system,
 * from which Chromium is removed.
 */
import { runCommand } from '../harness/run-command';

/**
 * A script that creates the overlay in a private mount namespace, so that the mounts disappear on exit. `$0` is the
 * directory that contains the clone. The clone and npm's cache are bind-mounted from the real file system.
 */
const OVERLAY_SCRIPT = `
layer="$0/layer"
mkdir -p "$layer"
mount -t tmpfs tmpfs "$layer"
cache=$(npm config get cache)
cd "$layer"
mkdir upper work root
mount -t overlay overlay -o "lowerdir=/,upperdir=$layer/upper,workdir=$layer/work" root
for real in /proc /sys /dev "$0/clone" "$cache"; do mount --rbind "$real" "root$real"; done
exec chroot root "$@"`;

const WITHOUT_CHROMIUM = `
if dpkg -s chromium-common > /dev/null 2>&1; then DEBIAN_FRONTEND=noninteractive apt-get -q remove --yes --auto-remove chromium-common >&2; fi
exec "$0" "$@"`;

/**
 * Wraps a command so that it runs in a temporary overlay. Returns the command unchanged if overlays are unavailable,
 * such as outside Linux or without root, in which case the setup cannot install packages either.
 */
export const wrapInOverlay = async (
  dir: string,
  command: readonly string[],
  env: NodeJS.ProcessEnv,
): Promise<readonly string[]> => {
  if (process.platform !== 'linux' || process.getuid?.() !== 0) return command;
  const overlayCommand = ['unshare', '--mount', '--propagation', 'private', 'sh', '-ec', OVERLAY_SCRIPT, dir];
  const probe = await runCommand([...overlayCommand, 'true'], { env });
  return probe.code === 0 ? [...overlayCommand, 'sh', '-ec', WITHOUT_CHROMIUM, ...command] : command;
};
