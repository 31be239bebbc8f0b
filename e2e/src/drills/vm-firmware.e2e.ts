/**
 * Follows the UEFI variables and the TPM of a VM through a cluster's operations, as the guest sees them. The guest is the
 * UEFI shell. A variable identifies the variable store, and the TPM's count of boots identifies the TPM's state.
 */
import { once } from 'node:events';
import { closeSync, existsSync, mkdirSync, openSync, readdirSync } from 'node:fs';
import { connect } from 'node:net';
import path from 'node:path';
import { stripVTControlCharacters } from 'node:util';
import { describe, expect, it } from 'vitest';
import { createVmHelpers } from '../harness/node-host';
import { expectSuccess } from '../harness/run-command';
import { useCluster } from '../harness/test-cluster';
import { findNodeProcesses, hasQemu } from '../harness/vm-processes';

const POLL = { timeout: 120_000, interval: 200 };
const config = { node: { enabled: true, accel: 'tcg', heartbeat: '2s', lease: '15s' } };
/**
 * Sends TPM2_ReadClock through the registers of the CRB interface (TCG PC Client Platform TPM Profile, section 6.5):
 * request the locality, write the command, and start it.
 */
const READ_CLOCK = ['FED40008 1 -w 4', 'FED40080 0A0000000180 -w 8', 'FED40088 8101 -w 4', 'FED4004C 1 -w 4'];
/** The address of the lowest byte of `resetCount` in the response. */
const BOOT_COUNT_ADDRESS = 'FED4009D';
/** The firmware accepts only the standard variables under its default GUID. */
const SETVAR = 'setvar Marker -guid 7c1f5a52-3d0e-4b7a-9c41-52b6e0a8d913';

const canRun = hasQemu() && ['/usr/share/OVMF', '/usr/bin/swtpm'].every(existsSync);
if (!canRun) process.stderr.write('skipped: vm-firmware needs QEMU, ovmf and swtpm\n');

/** Runs commands in the UEFI shell of the VM in `dir`, as soon as it has started, and returns their output. */
const runInShell = async (dir: string, commands: readonly string[]): Promise<string> => {
  const fd = openSync(dir, 'r');
  const socket = connect(`/proc/self/fd/${fd}/serial.sock`);
  let output = '';
  const getText = () => stripVTControlCharacters(output);
  try {
    await once(socket, 'connect');
    socket.on('data', (chunk: Buffer) => (output += chunk.toString()));
    const pressEnter = () => socket.write('\r') && getText();
    await expect.poll(pressEnter, { ...POLL, interval: 1_000 }).toContain('Shell>');
    for (const command of commands) {
      socket.write(`${command}\r`);
      await expect.poll(() => getText().split(command)[1] ?? '', POLL).toContain('Shell>');
    }
    return getText();
  } finally {
    socket.destroy();
    closeSync(fd);
  }
};

describe.runIf(canRun)('UEFI variables and TPM state', { timeout: 300_000 }, () => {
  const getCluster = useCluster('vm-firmware', { count: 3, founders: 3, block: 161, story: true, config });
  const runCli = async (args: string) =>
    expectSuccess(args, await getCluster().replica(0).quorate(args.split(' '), { timeoutMs: 180_000 })).stdout;
  const getVmStatus = (name: string) => createVmHelpers(getCluster().replica(0)).vmStatus(name);
  const getVmDir = async (name: string): Promise<string> => {
    const { pid } = await getVmStatus(name);
    return findNodeProcesses(getCluster().dir).find((entry) => entry.pid === pid)?.dir ?? '';
  };
  const expectState = async (name: string, { bootCount }: { readonly bootCount: number }): Promise<void> => {
    const commands = [...READ_CLOCK.map((write) => `mm ${write} -n`), SETVAR, `mm ${BOOT_COUNT_ADDRESS} -n`];
    const output = await runInShell(await getVmDir(name), commands);
    expect(output).toContain('C0 FF EE');
    expect(output).toContain(`${BOOT_COUNT_ADDRESS} : 0x0${bootCount}`);
  };
  const sharedDir = () => path.join(getCluster().dir, 'shared');
  let backupId = '';

  it('are added to an existing VM', async () => {
    await getCluster().bootstrap();
    await expect.poll(async () => (await runCli('node list')).match(/ ready/g)?.length, POLL).toBe(3);
    await runCli('vm create web --image tiny --memory 128M --node quorate-0');
    await runCli('vm set web --firmware uefi --tpm');
    await runCli('vm stop web --force');
    await runCli('vm start web');
    await runInShell(await getVmDir('web'), [`${SETVAR} -nv -bs =C0FFEE`]);
    await expectState('web', { bootCount: 1 });
  });

  it('follow live migrations with and without shared storage', async () => {
    mkdirSync(sharedDir());
    const nodes = '--node quorate-0 --node quorate-1 --node quorate-2';
    await runCli(`storage create shared --path ${sharedDir()} --shared ${nodes}`);
    await runCli('vm migrate web --node quorate-1 --pool shared --live-only');
    await runCli('vm migrate web --node quorate-2 --live-only');
    await expectState('web', { bootCount: 1 });
    await runCli('backup create web --node quorate-0 --no-verify');
    backupId = /"id": *"(.+?)"/.exec(await runCli('backup list --output json'))?.[1] ?? '';
  });

  it('follow a clone and its offline migration, also while they are turned off', async () => {
    await runCli('vm stop web --force');
    await runCli('vm clone web copy');
    await runCli('vm set copy --firmware bios --no-tpm');
    await runCli('vm migrate copy --node quorate-1 --pool local');
    await runCli('vm set copy --firmware uefi --tpm');
    await runCli('vm start copy');
    await expectState('copy', { bootCount: 2 });
    await runCli('vm delete copy --yes');
  });

  it('are restored from a backup', async () => {
    await runCli(`restore ${backupId} --name restored --node quorate-1 --pool local --start`);
    await expectState('restored', { bootCount: 2 });
    await runCli('vm wait --restore restored');
    await runCli('vm delete restored --yes');
    expect(readdirSync(path.join(getCluster().replica(1).dataDir, 'node/pools/local')).join()).not.toMatch(
      /efivars|tpm/,
    );
  });

  it('follow a failover', async () => {
    await runCli('vm set web --ha');
    await runCli('vm start web');
    await expectState('web', { bootCount: 2 });
    await getCluster().replica(2).kill();
    await expect
      .poll(() => getVmStatus('web').catch(() => null), POLL)
      .toMatchObject({ node: expect.not.stringContaining('2'), state: 'running' });
    await expectState('web', { bootCount: 3 });
  });
});
