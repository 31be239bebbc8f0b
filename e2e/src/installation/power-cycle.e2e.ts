/**
 * Freezes one of three Debian 13 hosts with replicated storage and default settings. Each host has `ipmi_sim` as its BMC.
 * The cluster must return to normal without a command.
 */

import { mkdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { ListIncidentsOutputSchema } from '@quorate/core/api/incidents';
import { MINUTE_MS } from '@quorate/core/units';
import { IPMI_SIM_LOGIN, startIpmiSim } from '@quorate/host/testing/ipmi-sim';
import { expect, it, onTestFinished } from 'vitest';
import { testDir } from '../harness/paths';
import { runOrThrow } from '../harness/systemd-images';
import { waitFor } from '../harness/wait-for';
import { listVms, powerOn, setUpCluster, waitForNodes } from './ha-cluster';
import { createStorageCluster, type Member, POLL, type StorageCluster, WAIT } from './storage-cluster';
import { formatSeconds } from './storage-steps';
import { INSTALLATION, step, usePackages } from './test-hosts';

const PORT = 623;
/** Like a real BMC, the script only accepts a command. The test then switches the power. */
const CHASSIS_SCRIPT = `cd "$(dirname "$0")"
case "$*" in
  'get power') echo "power:$(cat power)" ;;
  'set power '[01]) echo "$3" >> accepted ;;
esac
`;

const getPackages = usePackages();

/** Starts a member's BMC in the switch's namespace, and gives the host the same UUID. Call it before the installation. */
const attachBmc = async ({ bridgeNamespace, members }: StorageCluster, member: Member) => {
  const { host } = member;
  const number = members.indexOf(member);
  const address = `10.0.0.${100 + number}`;
  const uuid = `6f1c2a90-3b7d-4e58-9a41-c05d8e2f7b1${number}`;
  await host.write('/etc/dmi/product_uuid', `${uuid}\n`);
  await host.write(
    '/etc/systemd/system/quorate-host.service.d/dmi.conf',
    '[Service]\nEnvironment=QUORATE_DMI_DIR=/etc/dmi\n',
  );

  const dir = testDir(`power-cycle-bmc-${number}`);
  const getPath = (name: string): string => path.join(dir, name);
  rmSync(dir, { recursive: true, force: true });
  mkdirSync(dir, { recursive: true });
  for (const [name, text] of Object.entries({ chassis: CHASSIS_SCRIPT, accepted: '', power: '1' }))
    writeFileSync(getPath(name), text);
  const enter = ['nsenter', `--net=${bridgeNamespace}`];
  await runOrThrow([...enter, 'ip', 'addr', 'add', `${address}/24`, 'dev', 'br0']);
  // The first login comes from the same namespace.
  await runOrThrow([...enter, 'ip', 'link', 'set', 'lo', 'up']);
  const { stop } = await startIpmiSim({
    dir,
    address,
    port: PORT,
    uuid,
    enter,
    chassisControl: `sh ${getPath('chassis')}`,
  });
  onTestFinished(() => stop());

  const listCommands = (): string[] => readFileSync(getPath('accepted'), 'utf8').split('\n').slice(0, -1);
  return {
    address,
    /** Lists the commands that the BMC has accepted: "0" for off, and "1" for on. */
    listCommands,
    waitForCommand: (power: '0' | '1') =>
      waitFor(() => listCommands().includes(power), { ...WAIT, everyMs: 200, description: `the command ${power}` }),
    report: (power: '0' | '1'): void => {
      writeFileSync(getPath('next'), power);
      renameSync(getPath('next'), getPath('power'));
    },
  };
};

it('power-cycles a frozen host, which rejoins and runs VMs again', INSTALLATION, async () => {
  const options = { hasBlankHost: false, hasStorageNetwork: true, hasFirmware: true, hasFenceAgent: true };
  const cluster = await createStorageCluster(getPackages(), options);
  const { api, members } = cluster;
  const [first, second, victim] = members;
  onTestFinished(async ({ task }) => {
    await victim.host.setFrozen(false).catch(() => undefined);
    if (task.result?.state === 'fail') await cluster.printLogs().catch(() => undefined);
    await cluster.close();
  }, WAIT.timeoutMs);
  const bmcs = [
    await attachBmc(cluster, first),
    await attachBmc(cluster, second),
    await attachBmc(cluster, victim),
  ] as const;
  const [, , bmc] = bmcs;
  const listHosts = () => Promise.all(listVms(cluster).map(async (vm) => (await api.readVm(vm)).status.node));

  await setUpCluster(cluster, getPackages());
  await step('enter the BMCs', async () => {
    const { username, password } = IPMI_SIM_LOGIN;
    for (const [index, { name }] of members.entries()) {
      const login = `--address ${bmcs[index]?.address} --port ${PORT} --username ${username} --password-stdin`;
      const set = `quorate host bmc set ${name} --protocol ipmi ${login} --auto-power-cycle on`;
      await first.host.runOrThrow(`echo '${password}' | ${set}`, WAIT);
    }
    return 'automatic power cycles are enabled';
  });
  await cluster.waitForWrites();
  await api.quorate(`cluster leader --transfer ${victim.name} --yes`);
  expect((await api.readVm(victim.writer)).status.node).toBe(victim.name);

  // From here on, the test only reads, and acts as the host's power supply.
  const sinceMs = performance.now();
  await victim.host.setFrozen(true);
  await step('freeze the leader', async () => {
    await bmc.waitForCommand('0');
    const elapsedMs = performance.now() - sinceMs;
    expect(elapsedMs).toBeGreaterThan(5 * MINUTE_MS);
    // A frozen container cannot be killed, and its network namespace would keep replying to pings.
    await victim.host.setPartitioned(true);
    await victim.host.setFrozen(false);
    await victim.host.powerCut();
    expect(bmc.listCommands()).not.toContain('1');
    bmc.report('0');
    return `the BMC got the command to power off after ${formatSeconds(elapsedMs)}`;
  });
  await step('power on', async () => {
    await bmc.waitForCommand('1');
    bmc.report('1');
    expect(await listHosts()).not.toContain(victim.name);
    await powerOn(victim.host);
    await waitForNodes(cluster);
    await expect.poll(() => api.query('tasks.get', { id: 'host.fence' }), POLL).toMatchObject({ state: 'succeeded' });
    return `the host has rejoined after ${formatSeconds(performance.now() - sinceMs)}`;
  });
  await step('balance', async () => {
    await expect.poll(listHosts, { timeout: 20 * MINUTE_MS, interval: 5_000 }).toContain(victim.name);
    await expect.poll(() => api.query('tasks.get', { id: 'vm.balance' }), POLL).toMatchObject({ state: 'succeeded' });
    return `the host runs a VM again after ${formatSeconds(performance.now() - sinceMs)}`;
  });
  await step('verify', () => cluster.verify());

  // Only the frozen host's guest has booted twice.
  const countBoots = ({ writer }: Member) => new Set(cluster.writes.list(writer).map(({ boot }) => boot)).size;
  expect(members.map(countBoots)).toEqual([1, 1, 2]);
  expect(bmcs.map(({ listCommands }) => listCommands())).toEqual([[], [], ['0', '1']]);
  const { incidents } = ListIncidentsOutputSchema.parse(await api.query('incidents.list'));
  expect(incidents.map(({ response }) => response).join()).toContain(`Quorate powered ${victim.name} on again.`);
});
