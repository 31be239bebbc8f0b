/** A host's BMC, with the programs `ipmitool` and `fence_ipmilan` that reach it. Redfish has no model. */
import { createHash } from 'node:crypto';
import { text } from 'node:stream/consumers';
import { type Host, hosts, type Process, type Program } from '../kernel/host';
import { canSend } from '../kernel/network';
import { schedule, sleep, world } from '../kernel/world';
import { note, violate } from '../timeline';

export type Bmc = {
  readonly host: Host;
  address: string;
  uuid: string;
  /** `refuses` rejects a power command, and `ignores` accepts it without an effect. Both report the state. */
  behavior: 'works' | 'silent' | 'refuses' | 'ignores';
  /** The power commands that have arrived, with the name of the sending host. */
  readonly commands: { readonly action: 'on' | 'off'; readonly from: string; readonly atMs: number }[];
};

export const BMC_LOGIN = { username: 'admin', password: 'a BMC password' };
const SILENCE_MS = 6_000;
/** The fence agent waits this long after a command, and then queries the state for up to `POWER_TIMEOUT_MS`. */
const POWER_WAIT_MS = 2_000;
const POWER_TIMEOUT_MS = 20_000;

const bmcs = new WeakMap<Host, Bmc>();

export const installBmc = (host: Host): void => {
  const uuid = createHash('sha256').update(host.name).digest('hex').slice(0, 32);
  bmcs.set(host, { host, address: host.address.replace(/^10\.0\./, '10.2.'), uuid, behavior: 'works', commands: [] });
  host.installFile('/sys/class/dmi/id/product_uuid', `${uuid}\n`);
  host.installProgram('/usr/bin/ipmitool', runIpmitool);
  host.installProgram('/usr/sbin/fence_ipmilan', runFenceAgent);
};

export const getBmc = (host: Host): Bmc => {
  const bmc = bmcs.get(host);
  if (bmc === undefined) throw new Error(`${host.name} has no BMC`);
  return bmc;
};

/** Returns the BMC if it responds and accepts the login. A host whose links to all running hosts are cut reaches none. */
const logIn = async ({ host, env, argv }: Process, address = '', username = ''): Promise<Bmc | null> => {
  if (argv.some((argument) => argument.includes(BMC_LOGIN.password))) violate('a password is on a command line');
  const peers = [...hosts.values()].filter((peer) => peer !== host && bmcs.has(peer) && peer.isOn && !peer.isFrozen);
  const isConnected = peers.length === 0 || peers.some((peer) => canSend(host, peer) && canSend(peer, host));
  // A later cluster of the same simulator reuses the addresses, so only the current hosts count.
  const bmc = [...hosts.values()].map((peer) => bmcs.get(peer)).find((candidate) => candidate?.address === address);
  const responds = isConnected && bmc !== undefined && bmc.behavior !== 'silent';
  await sleep(responds ? 50 : SILENCE_MS);
  return responds && username === BMC_LOGIN.username && env.IPMI_PASSWORD === BMC_LOGIN.password ? bmc : null;
};

const fail = (self: Process, message: string): number => {
  self.stderr.write(`${message}\n`);
  return 1;
};

const runIpmitool: Program = async (self) => {
  const getOption = (name: string) => self.argv[self.argv.indexOf(name) + 1];
  const bmc = await logIn(self, getOption('-H'), getOption('-U'));
  if (bmc === null) return fail(self, 'Error: Unable to establish IPMI v2 / RMCP+ session');
  if (!self.argv.includes('raw')) return fail(self, ' Device not present');
  self.stdout.write(`${bmc.uuid.replaceAll(/../g, ' $&')}\n`);
  return 0;
};

const runFenceAgent: Program = async (self) => {
  const options = Object.fromEntries((await text(self.stdin)).split('\n').map((line) => line.split('=')));
  if (options.password !== undefined) violate("fence_ipmilan puts its password on ipmitool's command line");
  const bmc = await logIn(self, options.ip, options.username);
  if (bmc === null) return fail(self, 'ERROR: Failed: Unable to obtain correct plug status or plug is not available');
  const { host } = bmc;
  if (options.action === 'status') {
    self.stdout.write(`Status: ${host.isOn ? 'ON' : 'OFF'}\n`);
    return host.isOn ? 0 : 2;
  }
  const action = options.action === 'on' ? 'on' : 'off';
  const isDone = (): boolean => host.isOn === (action === 'on');
  if (isDone()) return 0;
  bmc.commands.push({ action, from: self.host.name, atMs: world.nowMs });
  note(`the BMC receives "power ${action}" from ${self.host.name}`, host.name);
  if (bmc.behavior === 'works') schedule(0, () => (action === 'on' ? host.powerOn() : host.powerOff()), world.root);
  await sleep(POWER_WAIT_MS);
  if (!isDone()) await sleep(POWER_TIMEOUT_MS);
  if (isDone() && bmc.behavior !== 'silent') return 0;
  return fail(self, `ERROR: Failed: Timed out waiting to power ${action.toUpperCase()}`);
};
