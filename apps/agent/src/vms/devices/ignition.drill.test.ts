/** Tests that a Linux guest finds its Ignition configuration where Flatcar and Fedora CoreOS look for it. */
import { createHash } from 'node:crypto';
import { copyFileSync, existsSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { gzipSync } from 'node:zlib';
import { seedCalls } from '@quorate/core/vms/seed-calls';
import type { Volume } from '@quorate/core/vms/vm';
import { vmCalls } from '@quorate/core/vms/vm-calls';
import { installedQemu } from '@quorate/qemu/testing/installed';
import { expect, it } from 'vitest';
import { startSeedService } from '../../seeds';
import { openTestNode } from '../../testing/test-node';

const IMAGE = join(import.meta.dirname, '../../../../../.quorate/tools/tiny-linux.qcow2');
const canRun = installedQemu !== null && existsSync(IMAGE);
if (!canRun) process.stderr.write('skipped: ignition.drill needs QEMU and the tiny-linux image\n');

const sha256 = (content: string | Buffer) => createHash('sha256').update(content).digest('hex');

it.runIf(canRun)('a guest reads its Ignition configuration from fw_cfg', { timeout: 300_000 }, async () => {
  let seeds: Awaited<ReturnType<typeof startSeedService>>;
  const getPath = ({ name }: Volume) => join(node.dir, 'local', name);
  const create = (volume: Volume, fill: (path: string) => Promise<void>) => fill(getPath(volume));
  const node = await openTestNode(
    { readIgnitionConfig: (seed, signal) => seeds.readIgnitionConfig(seed, signal) },
    async (context) => {
      const pools = { create, replace: create, getPath };
      seeds = await startSeedService(context, { img: installedQemu?.img ?? null, pools });
    },
  );
  // A restored seed has this format.
  const seed: Volume = { pool: { name: 'local', type: 'dir', path: null }, name: 'seed.qcow2', format: 'qcow2' };
  const vm = node.createVm({ memoryBytes: 2 ** 28, seed });
  copyFileSync(IMAGE, vm.disk);
  const files = [{ path: '/etc/é', contents: { source: `data:,hunter2${'x'.repeat(20_000)}` } }];
  const config = `${JSON.stringify({ ignition: { version: '3.3.0' }, storage: { files } })}\r\n`;
  const userData = gzipSync(config);
  await node.call(seedCalls.create, { vm: vm.spec, settings: { userDataBase64: userData.toString('base64') } });

  const { pid } = await node.call(vmCalls.start, vm);
  expect(readFileSync(`/proc/${pid}/cmdline`, 'utf8')).not.toContain('hunter2');
  expect(readdirSync(vm.dir)).not.toContain('ignition.json');
  const terminal = await node.serial(vm);
  await expect.poll(terminal.text, { timeout: 240_000 }).toContain('login:');
  await terminal.type('root\n', '# ');
  for (const name of ['com.coreos', 'org.flatcar-linux'])
    await terminal.type(`sha256sum /sys/firmware/qemu_fw_cfg/by_name/opt/${name}/config/raw\n`, sha256(config));
  await terminal.type('sha256sum /seed/user-data\n', sha256(userData));
});
