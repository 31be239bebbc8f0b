/** Implements the API operations on the cluster settings. */

import { type ClusterSettings, HIDDEN_VALUE, type UpdateSettings } from '@quorate/core/api/cluster-settings';
import { getSettingField } from '@quorate/core/config/setting-labels';
import { getVirtualIpAddresses } from '@quorate/core/config/virtual-ip';
import { AppError } from '@quorate/core/errors/app-error';
import { canonicalAddress, parseAddress, parsePlainUrl } from '@quorate/core/text/address';
import { dialBack } from '@quorate/host/dial-back';
import type { ServiceContext } from '../../platform/context';
import type { Actor } from '../../platform/rpc/actor';
import { RETRY, retryOnConflict } from '../../platform/store/retry-on-conflict';
import { type AuditedMutationContext, commit } from '../../platform/store/txn';
import type { AccessService } from '../access/access';
import { describeClusterSettings } from './describe';
import type { SettingsFollower } from './follower';
import { invalidSettingsError, planSettingsUpdate, type SettingsContent } from './plan-update';
import { createSettingsStore, type StoredSettings } from './store';

export type EditorContext = Pick<ServiceContext, 'clock' | 'clusterKey' | 'config' | 'etcd' | 'events' | 'observer'> & {
  readonly access: Pick<AccessService, 'getBlockReason'>;
  readonly clusterSettings: Pick<SettingsFollower, 'getLease' | 'getRecord'>;
};

const NO_SETTINGS = { values: {}, secrets: {}, edit: '0' };
const PROBE_TIMEOUT_MS = 1_000;

export const createSettingsEditor = (context: EditorContext) => {
  const { clusterSettings, etcd } = context;
  const store = createSettingsStore(etcd);
  /** The next change replaces an unreadable record with the settings that the replica still uses. */
  const getRecord = (stored: StoredSettings) => (stored.isUnreadable ? clusterSettings.getRecord() : stored.record);

  const list = async (signal: AbortSignal): Promise<ClusterSettings> => {
    const stored = await store.read(signal);
    const record = getRecord(stored);
    const { configuredMs, grantedMs, longestMs } = clusterSettings.getLease();
    const replicas = context.observer.feed
      .get()
      .members.map(({ id, name }) => ({ name: name || id, report: stored.reports.get(id)?.report ?? null }))
      .toSorted((a, b) => a.name.localeCompare(b.name));
    return {
      settings: describeClusterSettings(
        record,
        replicas.flatMap(({ report }) => report ?? []),
      ),
      replicas: replicas.map(({ name, report }) => ({
        name,
        isCurrent: report?.edit === (record?.edit ?? null),
        problems: report?.problems ?? [],
      })),
      nodeLease: { configuredMs, grantedMs, longestMs },
      setBy: record?.setBy ?? null,
      setAt: record === null ? null : new Date(record.setAtMs).toISOString(),
      etag: (record ?? NO_SETTINGS).edit,
    };
  };

  const update = async (input: UpdateSettings, mutation: AuditedMutationContext<Actor>): Promise<ClusterSettings> => {
    const { actor, audit, idempotency, signal } = mutation;
    const { receipts } = idempotency;
    // The review of a restore would overwrite the change.
    const blockReason = context.access.getBlockReason();
    if (blockReason !== null) throw blockReason;
    const edit = idempotency.seed('update settings').toString('hex', 0, 16);
    const receipt = {
      compares: receipts ? [receipts.absent(edit)] : [],
      then: receipts ? [receipts.put(edit, {})] : [],
    };
    audit.change({ target: 'settings' });
    return retryOnConflict({ signal }, async () => {
      const stored = await store.read(signal);
      const before = getRecord(stored) ?? NO_SETTINGS;
      if (before.edit === edit || (await receipts?.find(edit, signal)) !== undefined) return list(signal);
      requireMatch(input.ifMatch, before.edit);
      const { changedKeys, ...after } = planSettingsUpdate({ actor, clusterKey: context.clusterKey }, before, input);
      if (changedKeys.length === 0 && !stored.isUnreadable) return list(signal);
      if (changedKeys.some((key) => key.startsWith('virtual_ip.')))
        await requireFreeAddresses(context, { stored, after }, signal);
      const record = { ...before, ...after, v: 1, edit, setBy: actor.name, setAtMs: context.clock.now() } as const;
      const { compare, put } = store.replace(stored, record);
      const detail = `Changed by ${actor.name}: ${changedKeys.map((key) => `${getSettingField(key).label} (${key})`).join(', ')}`;
      const event = await context.events.toPut({ type: 'settings.changed', subject: 'settings', detail }, signal);
      const txn = {
        compares: [compare, ...receipt.compares],
        then: [put, event, ...receipt.then],
      };
      if (!(await commit({ etcd }, txn, { signal })).ok) return RETRY;
      audit.change({ before: toAuditValue(before, changedKeys), after: toAuditValue(after, changedKeys) });
      return list(signal);
    });
  };

  return {
    /** Returns the settings and their state on each replica. Requires a quorum. */
    list,
    /**
     * Changes all given settings or none.
     *
     * @throws AppError `STALE_EDIT` if `ifMatch` is outdated, `INVALID_INPUT` if another host has the virtual IP,
     *   `STARTING` until a restore has been reviewed, and the errors of `planSettingsUpdate`.
     */
    update,
  };
};

const requireMatch = (ifMatch: string | undefined, etag: string): void => {
  if (ifMatch !== undefined && ifMatch !== etag)
    throw new AppError('STALE_EDIT', { message: 'the settings were modified by another request', data: { etag } });
};

const toAuditValue = ({ values, secrets }: SettingsContent, changedKeys: readonly string[]) =>
  Object.fromEntries(changedKeys.map((key) => [key, key in secrets ? HIDDEN_VALUE : (values[key] ?? null)]));

/**
 * Rejects a virtual IP that belongs to a replica, or at which a host responds. Taking the address of a replica, a node
 * or a router would disconnect hosts, which then power off their HA VMs.
 */
const requireFreeAddresses = async (
  { config, observer }: EditorContext,
  { stored, after: { values } }: { readonly stored: StoredSettings; readonly after: SettingsContent },
  signal: AbortSignal,
): Promise<void> => {
  const listAssigned = (settings: Readonly<Record<string, unknown>>): readonly string[] =>
    String(settings['virtual_ip.load_balanced']) === 'true'
      ? []
      : getVirtualIpAddresses({ address: String(settings['virtual_ip.address'] ?? ''), load_balanced: false });
  const inUse = [...stored.reports.values()].flatMap(({ report }) => listAssigned(report?.values ?? {}));
  const port = parseAddress(config.listeners.public.address)?.port ?? 8080;
  for (const address of listAssigned(values).filter((entry) => !inUse.includes(entry))) {
    const owner = observer
      .members()
      .find(({ peerUrls, replicaUrl }) =>
        [...peerUrls, replicaUrl ?? ''].some((url) => canonicalAddress(parsePlainUrl(url)?.host ?? '') === address),
      );
    const fail = (reason: string) => invalidSettingsError([{ key: 'virtual_ip.address', reason }]);
    if (owner !== undefined) throw fail(`must be unused, but ${address} is the address of host ${owner.name}`);
    const probe = await dialBack({ host: address, port, nonce: null, timeoutMs: PROBE_TIMEOUT_MS, signal });
    if (probe.ok || probe.reason === 'refused') throw fail(`must be unused, but a host responds at ${address}`);
  }
};
