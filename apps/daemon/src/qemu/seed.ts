/** The disk from which cloud-init learns who its machine is ("NoCloud"): three files on a FAT file system with the label `cidata`. */
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { blockOf } from '@quorate/core/compute/network';
import type { Seed } from '@quorate/core/compute/network-calls';
import type { VmNic } from '@quorate/core/compute/vm';
import { AppError } from '@quorate/core/errors/app-error';
import { exec } from '../kit/exec';

/** Makes `path`, a raw image of 1.44 MB. `img`: qemu-img; `scratch`: a directory that nobody else reads. Throws QEMU_FAILED. */
export const writeSeed = async (seed: Seed, { img, path, scratch }: Record<'img' | 'path' | 'scratch', string>, signal: AbortSignal): Promise<void> => {
  const dir = await mkdtemp(join(scratch, 'seed-'));
  try {
    await Promise.all(Object.entries(filesOf(seed)).map(([name, text]) => writeFile(join(dir, name), text)));
    // QEMU shows a directory as a disk; as a floppy it has no partitions.
    const source = { driver: 'raw', file: { driver: 'vvfat', dir, floppy: true, 'fat-type': 12, label: 'cidata' } };
    const { code, stderr } = await exec(img, ['convert', '-O', 'raw', `json:${JSON.stringify(source)}`, path], { signal, timeoutMs: 60_000 });
    if (code !== 0) throw new AppError('QEMU_FAILED', { message: `the seed of ${seed.hostname} could not be written: ${stderr.trim()}` });
  } finally {
    await rm(dir, { recursive: true, force: true });
  }
};

const filesOf = ({ instanceId, hostname, cloudInit, nics }: Seed) => {
  // `user` renames the one that the image has, who keeps its shell, its groups and sudo.
  const user = cloudInit && {
    name: cloudInit.user,
    ...(cloudInit.passwordHash !== null && { lock_passwd: false, hashed_passwd: cloudInit.passwordHash }),
    ...(cloudInit.sshKeys.length > 0 && { ssh_authorized_keys: cloudInit.sshKeys }),
  };
  const config = { hostname, manage_etc_hosts: 'localhost', ...(user && { user }), ...(user?.name === 'root' && { disable_root: false }) };
  return {
    'meta-data': yamlOf({ 'instance-id': instanceId, 'local-hostname': hostname }),
    'user-data': `#cloud-config\n${yamlOf(config)}`,
    ...(nics.length > 0 && { 'network-config': yamlOf({ version: 2, ethernets: Object.fromEntries(nics.map((nic, at) => [`eth${at}`, cardOf(nic, at)])) }) }),
  };
};

/** In nat it asks for its address, so that it follows an edit. */
const cardOf = ({ mac, address, network: { type, cidr, gateway, dns = [] } }: VmNic, at: number) => ({
  match: { macaddress: mac },
  'set-name': `eth${at}`,
  ...(type === 'nat' || address === null || cidr === null
    ? { dhcp4: true }
    : {
        addresses: [`${address}/${blockOf(cidr).prefix}`],
        ...(gateway !== null && { routes: [{ to: '0.0.0.0/0', via: gateway }] }),
        ...(dns.length > 0 && { nameservers: { addresses: dns } }),
      }),
});

/** As JSON, in which no MAC is taken for a number and no name for "false"; YAML wants a few characters more escaped. */
const yamlOf = (value: object): string =>
  `${JSON.stringify(value, null, 1).replace(/[\u007f-\u009f\u2028\u2029\ufffe\uffff]/g, (char) => `\\u${char.charCodeAt(0).toString(16).padStart(4, '0')}`)}\n`;
