/** Adds the backend of a NIC to a running QEMU, which has changed its user and can no longer open /dev/vhost-net. */
import { runWithDevices } from '@quorate/qemu/pass-file';
import type { Netdev } from './nic-plan';
import { TUN_DEVICE, VHOST_DEVICE } from './taps';

/** How to run a program in the network namespace of the TAP devices. See `ServiceLocation` for `commandPrefix`. */
export type TapNamespace = { readonly searchPath: string; readonly commandPrefix: readonly string[] };
type Target = { readonly dir: string; readonly signal: AbortSignal };

/** IFF_TAP, IFF_NO_PI and IFF_VNET_HDR, as QEMU sets them. See linux/if_tun.h. */
const TAP_FLAGS = 0x5002;
const IFF_MULTI_QUEUE = 0x100;

/**
 * Takes the name and the flags of a TAP device, opens one of its queues, and runs the other arguments with that queue
 * as their standard output. Node.js cannot call ioctl(2), and every Debian system has Perl. The request
 * is TUNSETIFF, which would create a missing device.
 */
const OPEN_QUEUE_SOURCE = String.raw`
my ($name, $flags) = splice(@ARGV, 0, 2);
open(my $devices, '<', '/proc/self/net/dev') or die "$!\n";
grep(/^\s*\Q$name\E:/, <$devices>) or die "there is no device $name\n";
open(my $queue, '+<', '${TUN_DEVICE}') or die "$!\n";
ioctl($queue, 0x400454ca, my $request = pack('Z16 S x22', $name, $flags)) or die "$!\n";
open(STDOUT, '>&', $queue) or die "$!\n";
exec(@ARGV) or die "$!\n";
`;

/**
 * Adds a TAP backend with descriptors that the agent opens. QEMU accepts several descriptors of vhost-net only together
 * with those of the TAP device's queues. After a failure, QEMU has none of the descriptors.
 *
 * @throws AppError `QEMU_FAILED` or `TIMEOUT`.
 */
export const addNetdevWithDescriptors = async (
  { dir, signal }: Target,
  { type, id, ifname, queues = 1, vhost }: Netdev,
  { searchPath, commandPrefix }: TapNamespace,
): Promise<void> => {
  const listNames = (kind: string) => Array.from({ length: Number(queues) }, (_, index) => `${kind}${index}`);
  const taps = listNames('tap');
  const vhosts = vhost ? listNames('vhost') : [];
  const flags = TAP_FLAGS | (queues === 1 ? 0 : IFF_MULTI_QUEUE);
  const perl = ['env', `PATH=${searchPath}`, ...commandPrefix, 'perl'];
  const opener = [...perl, '-e', OPEN_QUEUE_SOURCE, String(ifname), String(flags)];
  const devices = [
    ...vhosts.map((name) => ({ name, path: VHOST_DEVICE })),
    ...taps.map((name) => ({ name, path: TUN_DEVICE, opener })),
  ];
  const descriptors = { fds: taps.join(':'), ...(vhosts.length > 0 && { vhostfds: vhosts.join(':') }) };
  await runWithDevices({ dir, devices, signal }, 'netdev_add', { type, id, vhost, ...descriptors });
};
