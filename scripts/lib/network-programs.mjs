// Provides the programs of overlay networks for the lab and the tests.
import { existsSync } from 'node:fs';
import { capture, which } from './exec.mjs';
import { canInstallPackages } from './optional-tools.mjs';

/** The Debian package of each program. */
const packages = {
  conntrack: 'conntrack',
  dnsmasq: 'dnsmasq-base',
  haproxy: 'haproxy',
  ip: 'iproute2',
  nft: 'nftables',
  pasta: 'passt',
  ping: 'iputils-ping',
  socat: 'socat',
  ssh: 'openssh-client',
  wg: 'wireguard-tools',
  'wireguard-go': 'wireguard-go',
};

const listMissingPackages = () =>
  Object.entries(packages).flatMap(([program, name]) =>
    which(program) !== undefined || existsSync(`/usr/sbin/${program}`) ? [] : [name],
  );

/**
 * As root on a system with apt, installs the programs that are missing. A failure is only logged, because the lab and
 * the tests detect missing programs and run without overlay networks.
 *
 * @param {{ log: (line: string) => void }} options
 */
export async function ensureNetworkPrograms({ log }) {
  const missing = listMissingPackages();
  if (missing.length === 0 || !canInstallPackages()) return;
  log(`installing ${missing.join(', ')} with apt-get`);
  const env = { ...process.env, DEBIAN_FRONTEND: 'noninteractive', PATH: `${process.env.PATH}:/usr/sbin:/sbin` };
  await capture('apt-get', ['-q', 'update'], { env });
  // Unlike a list of names, a pattern skips the packages that an older distribution does not have.
  const pattern = `?or(${missing.map((name) => `?exact-name(${name})`).join(',')})`;
  await capture('apt-get', ['-q', 'install', '-y', '--no-install-recommends', pattern], { env });
  // The package starts and enables a system service, which Quorate does not use.
  if (missing.includes('haproxy'))
    await capture('sh', ['-c', 'service haproxy stop; update-rc.d haproxy disable'], { env });
  const failed = listMissingPackages();
  if (failed.length > 0) log(`apt-get could not install ${failed.join(', ')}`);
}
