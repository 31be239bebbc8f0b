/** Stores, tests and deletes the BMCs of hosts. See "Power control" in ../DESIGN.md. */
import {
  BMC_PROTOCOLS,
  type Bmc,
  type BmcConnection,
  BmcConnectionSchema,
  bmcPasswordContext,
  type SetBmcInput,
} from '@quorate/core/api/host-bmc';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { canonicalAddress } from '@quorate/core/text/address';
import { type BmcLogin, readHardwareIds, readPower } from '@quorate/host/bmc';
import { runLoop } from '@quorate/kit/loop';
import type { ServiceContext } from '../../../platform/context';
import type { AuditedMutationContext } from '../../../platform/store/txn';
import { requireConditions } from '../../../platform/store/write-conditions';
import { requireCipher } from '../../certificates/acme/settings';
import { findHost } from '../../nodes/host-service/cluster-hosts';
import type { OperationsDeps } from '../operations/deps';
import { type Bmcs, type BmcsContext, QUERY_TIMEOUT_MS } from './bmcs';
import { identifyBmc, listUniqueIds, mismatchError } from './identify';
import { registerPower } from './power';
import type { BmcRecord } from './store';

type BmcDeps = OperationsDeps & Pick<BmcsContext, 'clusterKey'> & { readonly bmcs: Bmcs };
type Hold = Pick<ServiceContext, 'restoreHold'>;

const TICK_MS = 10_000;
const CHECK_EVERY_MS = 86_400_000;
const RECHECK_AFTER_MS = 600_000;
/** IPMI 2.0 has no longer passwords. */
const MAX_IPMI_PASSWORD_LENGTH = 20;

/** Starts the daily check, and returns the API. Its functions throw like those of `Bmcs`. */
export const startBmcService = (deps: BmcDeps & Hold) => {
  const { bmcs, listHosts, logger, observer } = deps;
  const pause = { until: observer.changes };
  runLoop({ name: 'host-bmcs', everyMs: TICK_MS, pause, signal: deps.signal, logger, run: maintain.bind(null, deps) });
  return {
    ...registerPower(deps),
    get: async (name: string, signal: AbortSignal) => {
      findHost(await listHosts(signal), name);
      const record = await bmcs.get(name, signal);
      return { name, bmc: record && describeBmc(record) };
    },
    getPower: async (name: string, signal: AbortSignal) => {
      findHost(await listHosts(signal), name);
      return { name, power: await bmcs.getPower(name, signal) };
    },
    /** Tests a new login before it is stored. Also throws `INVALID_INPUT` and `STALE_EDIT`. */
    set: async (input: SetBmcInput, { audit, idempotency, signal }: AuditedMutationContext): Promise<Bmc> => {
      const decide = async (current: BmcRecord | null) => {
        const hint = 'Edit the existing BMC instead.';
        if (!idempotency.isRetry || current === null || !hasConnection(current, toConnection(input, current)))
          requireConditions(input, { subject: `the BMC of ${input.name}`, current: current && {}, hint });
        return { value: await buildRecord(deps, { input, current }, signal) };
      };
      const { before, after } = await bmcs.store.modify(input.name, decide, { signal });
      const bmc = describeBmc(after ?? (await bmcs.getOrThrow(input.name, signal)));
      audit.change({ target: input.name, before: before ? describeBmc(before) : undefined, after: bmc });
      return bmc;
    },
    /** Repeats the daily check now. A failed test is a result. */
    test: async (name: string, { audit, signal }: AuditedMutationContext): Promise<Bmc> => {
      findHost(await listHosts(signal), name);
      await check(deps, await bmcs.getOrThrow(name, signal), signal);
      audit.change({ target: name });
      return describeBmc(await bmcs.getOrThrow(name, signal));
    },
    delete: async (name: string, { audit, idempotency, signal }: AuditedMutationContext) => {
      if (!idempotency.isRetry) await bmcs.getOrThrow(name, signal);
      const { before } = await bmcs.store.modify(name, () => ({ value: null }), { signal });
      audit.change({ target: name, before: before ? describeBmc(before) : undefined });
      return { name, bmc: null };
    },
  };
};
export type BmcService = ReturnType<typeof startBmcService>;

const describeBmc = (record: BmcRecord): Bmc => {
  const { name, isVerified, autoPowerCycle, check } = record;
  const { protocol, address, port, username, insecure } = record;
  const lastCheck = { checkedAt: new Date(check.atMs).toISOString(), problem: check.problem };
  return { name, protocol, address, port, username, insecure, isVerified, autoPowerCycle, ...lastCheck };
};

const invalidInput = (message: string): AppError => new AppError('INVALID_INPUT', { message });

const toConnection = (input: SetBmcInput, current: BmcRecord | null): BmcConnection => {
  const protocol = input.protocol ?? current?.protocol;
  const address = input.address ?? current?.address;
  const username = input.username ?? current?.username;
  if (protocol === undefined || address === undefined || username === undefined)
    throw invalidInput('a new BMC requires a protocol, an address, a username and a password');
  const kept = current?.protocol === protocol ? current : { port: BMC_PROTOCOLS[protocol].port, insecure: false };
  return {
    protocol,
    address: canonicalAddress(address) ?? address.toLowerCase(),
    port: input.port ?? kept.port,
    username,
    insecure: protocol === 'redfish' && (input.insecure ?? kept.insecure),
  };
};

const hasConnection = (record: BmcRecord | null, connection: BmcConnection): boolean =>
  BmcConnectionSchema.keyof().options.every((field) => connection[field] === record?.[field]);

const buildRecord = async (
  deps: BmcDeps,
  { input, current }: { readonly input: SetBmcInput; readonly current: BmcRecord | null },
  signal: AbortSignal,
): Promise<BmcRecord> => {
  const { name, password } = input;
  const connection = toConnection(input, current);
  // A stored password is never sent to another address. Without a new one, nothing needs a test.
  const unchanged = hasConnection(current, connection) ? current : null;
  const tested =
    password === undefined ? unchanged : await testLogin(deps, { ...input, ...connection, password }, signal);
  if (tested === null) throw invalidInput('the password is required for a new BMC, and when its connection changes');
  const autoPowerCycle = input.autoPowerCycle ?? current?.autoPowerCycle ?? false;
  if (autoPowerCycle && !tested.isVerified)
    throw new AppError('INVALID_INPUT', {
      message: `automatic power cycles require a BMC that is verified to belong to ${name}`,
      hint: `Leave them off, or enter the password again while ${name} is running to repeat the verification.`,
    });
  return { ...current, ...connection, ...tested, v: 1, name, autoPowerCycle };
};

const testLogin = async (
  deps: BmcDeps,
  login: BmcLogin & Pick<SetBmcInput, 'name' | 'allowUnverified'>,
  signal: AbortSignal,
) => {
  const { bmcs, clock } = deps;
  const { name, protocol, address, port, password } = login;
  if (protocol === 'ipmi' && password.length > MAX_IPMI_PASSWORD_LENGTH)
    throw invalidInput(`an IPMI password has at most ${MAX_IPMI_PASSWORD_LENGTH} characters`);
  const { isOnline } = findHost(await deps.listHosts(signal), name);
  if (isOnline) await deps.inventory.refresh(name, signal);
  const hostIds = await bmcs.readHostIds(signal);
  const others = (await bmcs.list(signal)).filter((other) => other.name !== name);
  const identity = await bmcs.contact({ signal, timeoutMs: 2 * QUERY_TIMEOUT_MS }, async (call) => {
    const found = identifyBmc(login, await readHardwareIds(login, listUniqueIds(name, hostIds), call), hostIds);
    const isSameBmc = (other: BmcRecord): boolean =>
      (other.address === address && other.port === port && other.systemPath === found.systemPath) ||
      (found.isVerified && other.hardwareId === found.hardwareId);
    const owner = others.find(isSameBmc);
    if (owner !== undefined) throw mismatchError(`this BMC is already stored for ${owner.name}`);
    const power = await readPower({ ...login, ...found }, call);
    if (power === 'off' && isOnline) throw mismatchError(`the BMC's server is off, but ${name} is running`);
    return found;
  });
  const ciphertext = requireCipher(deps).encrypt(password, bmcPasswordContext(name));
  return { ...identity, ciphertext, check: { atMs: clock.now(), problem: null } };
};

/** Tests a BMC, and stores the result unless its login has changed in the meantime. */
const check = async ({ bmcs, clock }: BmcDeps, { name, ciphertext }: BmcRecord, signal: AbortSignal): Promise<void> => {
  const problem = await bmcs.getPower(name, signal).then(
    () => null,
    (error: unknown) => {
      const codes = ['BMC_FAILED', 'BMC_MISMATCH', 'DECRYPTION_FAILED'] as const;
      if (error instanceof AppError && codes.some((code) => isAppError(error, code))) return error.message;
      throw error;
    },
  );
  const decide = (current: BmcRecord | null) =>
    current?.ciphertext === ciphertext ? { value: { ...current, check: { atMs: clock.now(), problem } } } : null;
  await bmcs.store.modify(name, decide, { signal });
};

/** Every replica publishes the health check. The leader tests the BMCs, and deletes those of hosts that have left. */
const maintain = async (deps: BmcDeps & Hold, signal: AbortSignal): Promise<void> => {
  const { bmcs, clock, gate, observer, restoreHold } = deps;
  await deps.untilServing(signal);
  const records = await bmcs.list(signal);
  const failed = records.flatMap(({ name, check: { problem } }) => (problem ? { host: name, reason: problem } : []));
  deps.publishProblems({ HOST_BMC_FAILED: failed });
  const { members } = observer.feed.get();
  const isLeader = members.some((member) => member.isSelf && member.isLeader);
  if (records.length === 0 || !isLeader || !gate.isOpen() || (await restoreHold.read(signal)) !== null) return;
  // A replica that rejoins is a learner for a time, and is not listed as a host.
  const names = new Set([...members, ...(await deps.listHosts(signal))].map(({ name }) => name));
  for (const { name } of records)
    if (!names.has(name)) await bmcs.store.modify(name, () => ({ value: null }), { signal });
  const isDue = ({ name, check: { atMs, problem } }: BmcRecord): boolean =>
    names.has(name) && Math.abs(clock.now() - atMs) >= (problem === null ? CHECK_EVERY_MS : RECHECK_AFTER_MS);
  // One test for each run keeps silent BMCs from delaying the rest of this loop.
  const [oldest] = records.filter(isDue).sort((a, b) => a.check.atMs - b.check.atMs);
  if (oldest !== undefined) await check(deps, oldest, signal);
};
