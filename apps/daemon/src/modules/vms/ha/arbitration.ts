/**
 * Ends the arbitrated claims that their nodes do not release: those of a silent node by a takeover, and those that a live
 * node has lost track of. Every replica does this, and duplicates are harmless. DESIGN.md explains the steps.
 */
import { errorChain } from '@quorate/core/errors/app-error';
import { isShuttingDown } from '@quorate/core/hosts/shutdown';
import { type Arbiter, arbiterCalls, CONFIRMATION_MS } from '@quorate/core/vms/arbiter';
import { listClaimedRunsCall, PAUSE_MARGIN_MS } from '@quorate/core/vms/claims';
import { sortInTurns } from '@quorate/core/vms/start-order';
import { withTimeout } from '@quorate/kit/abort';
import { runLoop } from '@quorate/kit/loop';
import { startReconciler } from '../../../platform/resources/reconciler';
import { createHaSuspensionStore, isFailoverSuspended } from '../../resources/definitions/ha-suspension';
import { readShutdown } from '../../resources/definitions/shutdown';
import { type ArbitratedClaim, createClaimsStore } from '../leases/claims-store';
import { getRestartRequirements, readPlacementState } from '../placement/placement-state';
import { getRequestedPowerState } from '../state/change-state';
import type { VmsDeps } from '../state/deps';
import { withCurrentNetworks } from '../state/network-settings';

/** With the default liveness lease of 9 seconds, a host that only Ceph hears is taken over after 30 seconds. */
const HEARD_BY_CEPH_MS = 21_000;
const RETRY_MS = 1_000;
const POLL_MS = 250;
const CALL_TIMEOUT_MS = 10_000;
const MAX_WITNESSES = 3;
/** etcd accepts 1,024 comparisons in a transaction. */
const MAX_CLAIMS_PER_STEP = 500;

/** One period in which a node is not alive. `expiredAtMs` is a monotonic time at which its liveness lease had expired. */
type Silence = { readonly node: string; readonly sinceMs: number | undefined; readonly expiredAtMs: number };
/** Claims of one node that have the same arbiter. */
type Takeover = { readonly silence: Silence; readonly arbiter: Arbiter; readonly claims: readonly ArbitratedClaim[] };

/** Starts following the arbitrated claims. `isAwaited` says whether a node still has time to reconnect. */
export const startArbitration = (deps: VmsDeps, isAwaited: (node: string) => boolean): void => {
  const { clock, links, logger, nodeRecords } = deps;
  const store = createClaimsStore(deps.etcd);
  const claimsByKey = new Map<string, ArbitratedClaim>();
  const silences = new Map<string, Silence>();

  const reconcile = async (node: string, signal: AbortSignal): Promise<number | undefined> => {
    const claims = [...claimsByKey.values()].filter((claim) => claim.node === node);
    if (claims.length === 0) return void silences.delete(node);
    await deps.gate.opened(signal);
    const record = (await nodeRecords.read(signal)).get(node)?.value;
    if (record?.isAlive) return removeForgottenClaims(deps, { node, claims }, signal);
    // The deletion of a node removes its liveness key before the lease has expired.
    const expiredAtMs = clock.monotonic() + (record === undefined ? CONFIRMATION_MS + PAUSE_MARGIN_MS : 0);
    const known = silences.get(node);
    const silence =
      known && known.sinceMs === record?.sinceMs ? known : { node, sinceMs: record?.sinceMs, expiredAtMs };
    silences.set(node, silence);
    if (isAwaited(node) || !(await isFailoverAllowed(deps, node, signal))) return RETRY_MS;
    const delaysMs = await Promise.all(
      groupByArbiter(silence, claims).map((takeover) =>
        takeOver(deps, { takeover, isAwaited }, signal).catch((error: unknown) => {
          logger.debug({ node, chain: errorChain(error) }, 'failed to take over HA claims');
          return RETRY_MS;
        }),
      ),
    );
    return Math.min(...delaysMs);
  };
  const request = startReconciler(deps, { name: 'ha-arbitration', concurrency: 16, reconcile });
  const follow = async (signal: AbortSignal): Promise<void> => {
    await deps.untilServing(signal);
    const { claims, revision } = await store.listArbitrated(signal);
    const add = (claim: ArbitratedClaim): void => {
      claimsByKey.set(claim.kv.key, claim);
      request(claim.node);
    };
    claimsByKey.clear();
    claims.forEach(add);
    for await (const { key, claim } of store.watchArbitrated(revision, signal))
      if (claim === null) claimsByKey.delete(key);
      else add(claim);
  };
  runLoop({ name: 'arbitrated-claims', everyMs: RETRY_MS, signal: deps.signal, logger, run: follow });
  links.onConnected(request);
  nodeRecords.subscribe(({ name, before, after }) => {
    if (before?.value.isAlive !== after?.value.isAlive) request(name);
  });
};

/** The claims were read before the node is asked, so a process that the node does not list cannot run again. */
const removeForgottenClaims = async (
  { etcd, links }: VmsDeps,
  { node, claims }: { readonly node: string; readonly claims: readonly ArbitratedClaim[] },
  signal: AbortSignal,
): Promise<undefined> => {
  if (!links.connectedNodes().includes(node)) return;
  const options = { signal: withTimeout(signal, CALL_TIMEOUT_MS) };
  const runs = new Set((await links.call({ node, call: listClaimedRunsCall }, {}, options)).runs);
  for (const { run, kv } of claims) if (!runs.has(run)) await createClaimsStore(etcd).remove(kv, signal);
};

const isFailoverAllowed = async (deps: VmsDeps, node: string, signal: AbortSignal): Promise<boolean> =>
  (await deps.restoreHold.read(signal)) === null &&
  (await deps.claims.havePreviousClaimsExpired(signal)) &&
  !isShuttingDown(await readShutdown(deps, signal)) &&
  !isFailoverSuspended(await createHaSuspensionStore(deps.etcd).readNode(node, signal), deps.generation);

const groupByArbiter = (silence: Silence, claims: readonly ArbitratedClaim[]): Takeover[] => {
  const getKey = ({ arbiter }: ArbitratedClaim): string => JSON.stringify(arbiter);
  return [...new Map(claims.map((claim) => [getKey(claim), claim.arbiter]))].map(([key, arbiter]) => ({
    silence,
    arbiter,
    claims: claims.filter((claim) => getKey(claim) === key).slice(0, MAX_CLAIMS_PER_STEP),
  }));
};

/** Makes one attempt, and returns the delay before the next one in milliseconds. Throws if no witness responds. */
const takeOver = async (
  deps: VmsDeps,
  { takeover, isAwaited }: { readonly takeover: Takeover; readonly isAwaited: (node: string) => boolean },
  signal: AbortSignal,
): Promise<number> => {
  const { clock, links, logger } = deps;
  const { silence, arbiter } = takeover;
  const options = () => ({ signal: withTimeout(signal, CALL_TIMEOUT_MS) });
  const { witness, version, overhangMs } = await readThroughWitness(deps, takeover, signal);
  const silentForMs = clock.monotonic() - silence.expiredAtMs;
  const remainingMs = (overhangMs ?? Number.POSITIVE_INFINITY) - silentForMs;
  const hasExpired = remainingMs <= 0 && silentForMs >= 0;
  if (!hasExpired && silentForMs < HEARD_BY_CEPH_MS)
    return Math.max(1, Math.min(RETRY_MS, Math.max(remainingMs, -silentForMs)));

  const claims = hasExpired ? listHaClaims(deps, takeover) : await listMovableClaims(deps, takeover, signal);
  // The overhang says nothing if the node has had a confirmation from etcd since its lease expired.
  if (claims.length === 0 || (await guardSilence(deps, silence, signal)) === null || isAwaited(silence.node))
    return RETRY_MS;
  const runs = claims.map(({ run }) => run);
  const revocation = { ...arbiter, runs, version: hasExpired ? version : null };
  const { isRevoked } = await links.call({ node: witness, call: arbiterCalls.revoke }, revocation, options());
  if (!isRevoked) return POLL_MS;

  const waitsUntilMs = hasExpired ? 0 : clock.monotonic() + CONFIRMATION_MS + PAUSE_MARGIN_MS;
  while (clock.monotonic() < waitsUntilMs) {
    await clock.sleep(POLL_MS, signal);
    const read = await links.call({ node: witness, call: arbiterCalls.read }, arbiter, options()).catch(() => null);
    if (read?.revokedRuns.every((run) => !runs.includes(run))) break;
  }
  const guard = await guardSilence(deps, silence, signal);
  if (guard !== null && (await createClaimsStore(deps.etcd).removeAll(claims, guard, signal)))
    logger.info({ node: silence.node, witness, runs, hadHeartbeat: !hasExpired }, 'took over HA VMs');
  return RETRY_MS;
};

/** Reads the heartbeat through whichever of a few nodes responds first. */
const readThroughWitness = async (deps: VmsDeps, { silence, arbiter }: Takeover, signal: AbortSignal) => {
  const { links, nodeRecords } = deps;
  const { name } = arbiter.pool;
  const poolNodes = (await deps.pools.known(signal)).find(({ place }) => place.name === name)?.nodes ?? [];
  const hasLostPool = (node: string) => nodeRecords.cache.get(node)?.value.facts.lostPools?.includes(name) === true;
  const witnesses = links
    .connectedNodes()
    .filter((node) => node !== silence.node && poolNodes.includes(node))
    .toSorted((a, b) => Number(hasLostPool(a)) - Number(hasLostPool(b)))
    .slice(0, MAX_WITNESSES);
  const options = { signal: withTimeout(signal, CALL_TIMEOUT_MS) };
  const read = async (witness: string) => ({
    witness,
    ...(await links.call({ node: witness, call: arbiterCalls.read }, arbiter, options)),
  });
  return Promise.any(witnesses.map(read));
};

/** Returns the conditions that hold while the node stays silent, or null if it has been alive in the meantime. */
const guardSilence = async ({ nodeRecords }: VmsDeps, { node, sinceMs }: Silence, signal: AbortSignal) => {
  const stored = (await nodeRecords.read(signal)).get(node);
  if (stored?.value.isAlive || stored?.value.sinceMs !== sinceMs) return null;
  return [nodeRecords.unchanged(node, stored?.modRevision ?? 0n), nodeRecords.silent(node)];
};

/** Omits the VMs for which HA was switched off. Nothing would restart them, and their node releases their claims. */
const listHaClaims = ({ store }: VmsDeps, { claims }: Takeover): ArbitratedClaim[] =>
  claims.filter(({ id }) => store.cache.find('id', id)[0]?.value.spec.ha !== false);

/** A guest that still runs is killed only if it can start on another node, or if it should not run there. */
const listMovableClaims = async (
  deps: VmsDeps,
  takeover: Takeover,
  signal: AbortSignal,
): Promise<ArbitratedClaim[]> => {
  const cluster = await readPlacementState(deps, signal, { isFailover: true });
  const claims = listHaClaims(deps, takeover);
  const wanted = claims
    .flatMap(({ id }) => deps.store.cache.find('id', id))
    .map(({ value }) => value)
    .filter((record) => record.node === takeover.silence.node && record.desired === 'running')
    .filter((record) => getRequestedPowerState(record) !== 'stopped');
  const strandedIds = new Set<string>();
  for (const record of sortInTurns(wanted, ({ spec }) => spec)) {
    const requirements = getRestartRequirements((await withCurrentNetworks(deps, record, signal)).spec);
    const target = await cluster.place(requirements).catch(() => null);
    if (target === null) strandedIds.add(record.spec.id);
    else cluster.reserve(requirements, target);
  }
  return claims.filter(({ id }) => !strandedIds.has(id));
};
