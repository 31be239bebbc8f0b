/**
 * This machine as it was before anybody installed Chromium. A set-up that runs as root may install it, and the next one would find it there. So each gets a layer
 * over the whole file system, from which Chromium was removed, and what it installs goes with the layer.
 */
import { runCommand } from '../harness/run-command';

/** In a mount namespace of its own, which takes all of this along when it ends. $0 holds the clone; that and npm's cache stay the real ones. */
const LAYER = `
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

/** The command inside such a layer; as it is where there can be none: without root, when set-up cannot install anything either, and outside Linux. */
export const inThrowAwayLayer = async (
  dir: string,
  command: readonly string[],
  env: NodeJS.ProcessEnv,
): Promise<readonly string[]> => {
  if (process.platform !== 'linux' || process.getuid?.() !== 0) return command;
  const layer = ['unshare', '--mount', '--propagation', 'private', 'sh', '-ec', LAYER, dir];
  const probe = await runCommand([...layer, 'true'], { env });
  return probe.code === 0 ? [...layer, 'sh', '-ec', WITHOUT_CHROMIUM, ...command] : command;
};
