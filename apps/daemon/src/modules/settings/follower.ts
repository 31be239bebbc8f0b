/**
 * Keeps this replica's configuration current with the cluster settings, saves them for a start without quorum, and
 * reports what the replica has applied. See DESIGN.md.
 */
import { isDeepStrictEqual } from 'node:util';
import {
  formatSettingValue,
  getSettingUnit,
  SETTING_KEYS,
  type SettingsRecord,
  settingSecretContext,
} from '@quorate/core/config/cluster-settings';
import type { Config } from '@quorate/core/config/schema';
import { toAppError } from '@quorate/core/errors/app-error';
import type { SettingsProblems } from '@quorate/core/health/health-view';
import { type LeaseLimits, planLeaseLimits } from '@quorate/core/vms/lease-limits';
import { runLoop } from '@quorate/kit/loop';
import type { ClusterKey } from '@quorate/pki/secret-cipher';
import { applySettings, findOverrides, type SettingProblem } from '../../config/apply-settings';
import type { ConfigOrigin } from '../../config/config-problem';
import { redactConfig } from '../../config/redact-config';
import { getAt } from '../../config/tree';
import type { ServiceContext } from '../../platform/context';
import { keys } from '../../platform/store/keys';
import { watchForWakeUps } from '../../platform/store/wake-watch';
import { findSettingsProblems } from './describe';
import {
  createSettingsStore,
  type SavedSettings,
  type SettingsReport,
  type StoredSettings,
  writeSavedSettings,
} from './store';

type FollowerDeps = Pick<ServiceContext, 'clock' | 'clusterId' | 'clusterKey' | 'etcd' | 'gate' | 'paths' | 'self'> & {
  /** The configuration of this host, without the cluster settings. */
  readonly hostConfig: Config;
  readonly sources: Readonly<Record<string, ConfigOrigin>>;
  readonly saved: SavedSettings | null;
};
type FollowContext = Pick<ServiceContext, 'logger' | 'observer' | 'signal'> & {
  readonly access: { readonly getBlockReason: () => unknown };
};
type Resolved = { readonly config: Config; readonly problems: readonly SettingProblem[] };

/** A watch wakes the loop after a change. The short interval applies while it waits for a restore or for a lease. */
const INTERVAL_MS = { waiting: 1_000, idle: 10_000 };
const UNREADABLE: SettingProblem = { key: 'settings', reason: 'the stored record is unreadable' };

type HostContext = Omit<FollowerDeps, 'hostConfig' | 'saved' | 'sources'> & {
  readonly config: Config;
  readonly configSources?: FollowerDeps['sources'];
};

/** Adds the follower to a context, and replaces the host's configuration with the effective one. */
export const withClusterSettings = <Context extends HostContext>(context: Context, saved: SavedSettings | null) => {
  const sources = context.configSources ?? {};
  const clusterSettings = createSettingsFollower({ ...context, hostConfig: context.config, sources, saved });
  return { ...context, config: clusterSettings.config, clusterSettings };
};

/** Creates the follower, which starts with the saved settings and needs no quorum until `start` is called. */
const createSettingsFollower = (deps: FollowerDeps) => {
  const { etcd, hostConfig } = deps;
  const store = createSettingsStore(etcd);
  const overrides = findOverrides(hostConfig, deps.sources);
  const state = createFollowerState(deps, overrides);
  let { saved } = deps;
  let problems: SettingsProblems = { SETTINGS_DIFFER: [], SETTINGS_NOT_APPLIED: [] };
  let isConfirmed = false;

  const refresh = async (signal: AbortSignal) => {
    const stored = await store.read(signal);
    // The members are read second, so that the report of a new member is never mistaken for that of a removed one.
    const memberIds = (await etcd.memberList({ signal })).map(({ id }) => id.toString(16));
    const { memberId } = deps.self();
    const getReport = (id: string) => stored.reports.get(id)?.report ?? null;
    const peers = memberIds.filter((id) => id !== memberId).map(getReport);
    state.update(stored, { peers, isNew: getReport(memberId) === null });
    isConfirmed = true;
    problems = findSettingsProblems([state.toReport(), ...peers.filter((peer) => peer !== null)]);
    return { stored, memberId, memberIds };
  };

  const sync = async (signal: AbortSignal): Promise<void> => {
    const { stored, memberId, memberIds } = await refresh(signal);
    // Other replicas rely on the report, so the file is written first.
    const next = state.toSaved();
    if (!isDeepStrictEqual(next, saved)) await writeSavedSettings(deps.paths.dataDir, next);
    saved = next;
    const report = state.toReport();
    if (!isDeepStrictEqual(report, stored.reports.get(memberId)?.report))
      await store.writeReport(stored, { memberId, report }, signal);
    for (const id of stored.reports.keys())
      if (!memberIds.includes(id)) await store.writeReport(stored, { memberId: id, report: null }, signal);
  };

  return {
    /** The effective configuration. Each access to a section returns its current values. */
    config: createLiveConfig(state.getConfig),
    subscribe: state.subscribe,
    getLease: () => ({ ...state.getLease(), isConfirmed }),
    /** Returns the last readable settings. */
    getRecord: state.getRecord,
    getProblems: (): SettingsProblems => problems,
    /** Reads and applies the settings, and then follows them until the replica stops. Throws the errors of etcd. */
    start: async ({ access, logger, observer, signal }: FollowContext, startSignal: AbortSignal): Promise<void> => {
      // Restored data has the settings of its backup until the restore has been reviewed.
      const isBlocked = (): boolean => access.getBlockReason() !== null;
      if (!isBlocked()) await refresh(startSignal);
      const isWaiting = (): boolean => !isConfirmed || isBlocked() || state.isWaiting();
      runLoop({
        name: 'cluster settings',
        everyMs: () => (isWaiting() ? INTERVAL_MS.waiting : INTERVAL_MS.idle),
        // The cluster key decrypts the secret settings, and arrives without a write.
        pause: { until: observer.changes, unless: () => isWaiting() || problems.SETTINGS_NOT_APPLIED.length > 0 },
        wake: watchForWakeUps(etcd, { prefix: keys.settings, signal }),
        signal,
        logger,
        run: (runSignal) => isBlocked() || sync(runSignal),
      });
    },
  };
};
export type SettingsFollower = ReturnType<typeof createSettingsFollower>;

type Reports = { readonly peers: readonly (SettingsReport | null)[]; readonly isNew: boolean };

/** Holds the last readable settings, and the configuration and the lease limits that follow from them. */
const createFollowerState = (deps: FollowerDeps, overrides: SettingsReport['overrides']) => {
  const listeners = new Set<() => void>();
  let record = deps.saved?.record ?? null;
  const startedAtMs = deps.clock.now();
  let isUnreadable = false;
  const resolve = (): Resolved => resolveSettings(deps.hostConfig, { record, overrides, key: deps.clusterKey() });
  let resolved = resolve();
  const configuredMs = (): number => resolved.config.node.lease;
  let lease: LeaseLimits = {
    grantedMs: Math.min(configuredMs(), deps.saved?.lease.grantedMs ?? configuredMs()),
    longestMs: Math.max(configuredMs(), deps.saved?.lease.longestMs ?? 0),
    neededMs: configuredMs(),
    steady: null,
  };
  const toConfig = (): Config => ({ ...resolved.config, node: { ...resolved.config.node, lease: lease.grantedMs } });
  let config = toConfig();
  return {
    getConfig: (): Config => config,
    getRecord: (): SettingsRecord | null => record,
    getLease: () => ({ configuredMs: configuredMs(), grantedMs: lease.grantedMs, longestMs: lease.longestMs }),
    subscribe: (listener: () => void): void => void listeners.add(listener),
    /** Returns true while the state can change without a write to the settings or the reports. */
    isWaiting: (): boolean => lease.longestMs > lease.neededMs && lease.steady !== null,
    update: (stored: StoredSettings, { peers, isNew }: Reports): void => {
      ({ isUnreadable } = stored);
      if (!isUnreadable) ({ record } = stored);
      resolved = resolve();
      lease = planLeaseLimits(lease, {
        configuredMs: configuredMs(),
        edit: record?.edit ?? null,
        peers,
        isNew,
        controlsNodes: deps.gate.isOpen(),
        nowMs: deps.clock.monotonic(),
      });
      const next = toConfig();
      if (isDeepStrictEqual(next, config)) return;
      config = next;
      for (const listener of listeners) listener();
    },
    toSaved: (): SavedSettings => ({
      v: 1,
      clusterId: deps.clusterId,
      record,
      lease: { grantedMs: lease.grantedMs, longestMs: lease.longestMs },
    }),
    toReport: (): SettingsReport => ({
      v: 1,
      name: deps.self().name,
      edit: record?.edit ?? null,
      startedAtMs,
      values: formatValues(resolved.config),
      overrides,
      problems: [...(isUnreadable ? [UNREADABLE] : []), ...resolved.problems],
      lease: { configuredMs: configuredMs(), longestMs: lease.longestMs },
    }),
  };
};

type ResolveInput = {
  readonly record: SettingsRecord | null;
  readonly overrides: SettingsReport['overrides'];
  readonly key: ClusterKey | null;
};

/** A group whose secret cannot be decrypted is left out. Without its secret, an OIDC client would be a public one. */
const resolveSettings = (hostConfig: Config, { record, overrides, key: clusterKey }: ResolveInput): Resolved => {
  const values = { ...record?.values };
  const failures: SettingProblem[] = [];
  for (const [key, ciphertext] of Object.entries(record?.secrets ?? {})) {
    if (key in overrides) continue;
    try {
      if (clusterKey === null) failures.push({ key, reason: 'this host does not have the cluster key' });
      else values[key] = clusterKey.cipher.decrypt(ciphertext, settingSecretContext(key)).toString('utf8');
    } catch (error) {
      failures.push({ key, reason: toAppError(error).message });
    }
  }
  const failedUnits = failures.map(({ key }) => getSettingUnit(key));
  const usable = Object.entries(values).filter(
    ([key]) => !(key in overrides) && !failedUnits.includes(getSettingUnit(key)),
  );
  const { config, problems } = applySettings(hostConfig, Object.fromEntries(usable));
  return { config, problems: [...failures, ...problems] };
};

const formatValues = (config: Config): SettingsReport['values'] => {
  const redacted = redactConfig(config);
  return Object.fromEntries(
    SETTING_KEYS.flatMap((key) => {
      const value = getAt(redacted, key);
      return value === undefined ? [] : [[key, formatSettingValue(value)]];
    }),
  );
};

/** Services copy the context's fields, so the configuration is one object whose sections are getters. */
const createLiveConfig = (getConfig: () => Config): Config => {
  const sections = new Set([...Object.keys(getConfig()), 'virtual_ip']) as Set<keyof Config>;
  const getters = [...sections].map((name) => [name, { enumerable: true, get: () => getConfig()[name] }]);
  return Object.freeze(Object.defineProperties({}, Object.fromEntries(getters))) as Config;
};
