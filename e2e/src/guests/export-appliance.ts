/** Exports the Debian guest as an OVA file with the structure of VMware's exports. */
import { mkdirSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { buildOvf, type OvfFixture } from '@quorate/core/ova/testing/ovf-fixtures';
import { childEnv } from '../harness/paths';
import { expectSuccess, runCommand } from '../harness/run-command';
import { DEBIAN_IMAGE, STEP_MS } from './guest-cluster';

const run = async (...command: string[]): Promise<string> =>
  expectSuccess(command.join(' '), await runCommand(command, { env: childEnv(), timeoutMs: STEP_MS })).stdout;

/**
 * Creates `dir`, writes the OVA file into it and returns the file's path. An appliance brings its own configuration, so
 * the second disk is a cloud-init seed with the host name "exported" and with `sshKey` for the user "debian".
 */
export const exportAppliance = async (
  dir: string,
  { sshKey, ...hardware }: OvfFixture & { readonly sshKey: string },
): Promise<string> => {
  const seedDir = path.join(dir, 'seed');
  mkdirSync(seedDir, { recursive: true });
  writeFileSync(path.join(seedDir, 'meta-data'), 'instance-id: exported\nlocal-hostname: exported\n');
  writeFileSync(path.join(seedDir, 'user-data'), `#cloud-config\nssh_authorized_keys: ["${sshKey}"]\n`);
  const seed = {
    driver: 'raw',
    file: { driver: 'vvfat', dir: seedDir, floppy: true, 'fat-type': 12, label: 'cidata' },
  };

  const exportDisk = async (source: string, file: string) => {
    await run('qemu-img', 'convert', '-O', 'vmdk', '-o', 'subformat=streamOptimized', source, path.join(dir, file));
    const info = JSON.parse(await run('qemu-img', 'info', '--output=json', path.join(dir, file)));
    return { file, capacityBytes: Number(info['virtual-size']) };
  };
  const disks = [
    await exportDisk(DEBIAN_IMAGE, 'system.vmdk'),
    await exportDisk(`json:${JSON.stringify(seed)}`, 'seed.vmdk'),
  ];
  writeFileSync(path.join(dir, 'vm.ovf'), buildOvf({ ...hardware, disks }));
  const ovaFile = path.join(dir, 'appliance.ova');
  await run('tar', '-C', dir, '-cf', ovaFile, 'vm.ovf', ...disks.map(({ file }) => file));
  return ovaFile;
};
