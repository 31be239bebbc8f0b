/**
 * Recovers a site from the setup page. This is `quorated restore --from-bucket --take-over --force` inside a running
 * replica, which stages the restored data. The next start installs that data.
 */
import { randomBytes } from 'node:crypto';
import { policySecretContext } from '@quorate/core/cluster-backups/snapshots/catalog';
import { toRulesText } from '@quorate/core/cluster-backups/snapshots/rules-text';
import type { BackupConfig } from '@quorate/core/config/backup-schema';
import { AppError } from '@quorate/core/errors/app-error';
import { formatTime } from '@quorate/core/text/format';
import type { EtcdClient } from '@quorate/etcd/api';
import { parseClusterKey } from '@quorate/pki/cluster-key';
import type { Recovery } from '../modules/cluster/setup/service';
import { createBackupPolicyStore } from '../modules/cluster-backups/snapshots/policy-store';
import { nodeResource } from '../modules/resources/definitions/node';
import { keysForKind } from '../platform/store/keys';
import { createCodec } from '../platform/store/records';
import type { Host } from './host';
import { restoreFromBucket } from './restore-from-bucket';
import type { RunOptions } from './run-options';

type RecoveryHost = Pick<RunOptions, 'config' | 'failpoint' | 'logger' | 'paths' | 'proxySettings' | 'searchPath'> & {
  readonly host: Host;
};

/** The user name in the audit log and in the backup policy. */
const REQUESTER = 'set-up';

/** Resolves after the restore's commit point. Throws the errors of `restoreFromBucket`, and then has changed nothing. */
export const stageSiteRecovery = async (
  local: RecoveryHost,
  recovery: Recovery,
  signal: AbortSignal,
): Promise<void> => {
  const { config, failpoint, host, logger, paths, proxySettings, searchPath } = local;
  const { kit, s3, report } = recovery;
  const { backup } = config.workers;
  report(`reading bucket ${s3.bucket}`);
  const { snapshot, changes } = await restoreFromBucket(
    {
      ...{ failpoint, host, logger, paths, proxySettings, searchPath, kit, report },
      config: { ...config, workers: { ...config.workers, backup: { ...backup, s3 } } },
      name: recovery.backup ?? null,
      force: true,
      installsAtNextStart: true,
      takeoverConfirmedBy: REQUESTER,
      afterReplay: async (etcd, { segments }) => {
        await requireUsableName(etcd, config.etcd.name, signal);
        await saveBucket(etcd, { ...recovery, defaults: backup, wasContinuous: segments > 0 }, signal);
      },
    },
    signal,
  );
  if (changes.stopped !== null) report(`warning: later changes could not be restored: ${changes.stopped}`);
  report(`restored ${snapshot}${changes.completeAt === null ? '' : `, up to ${formatTime(changes.completeAt)}`}`);
};

/** A replica takes over the node of a lost replica with the same name, but not a node that has its own key. */
const requireUsableName = async (etcd: EtcdClient, name: string, signal: AbortSignal): Promise<void> => {
  const node = await etcd.get(keysForKind('compute/nodes').getKey(name), { signal });
  if (node === null || createCodec(nodeResource.schema).decode(node).value.publicKeyPem === null) return;
  throw new AppError('JOIN_NAME_TAKEN', {
    message: `this host is named ${name}, like a node of the lost cluster that was not a replica`,
    hint: 'Recover the site on a host that has a new name, or the name of a lost replica.',
  });
};

type BucketToSave = Recovery & { readonly defaults: BackupConfig; readonly wasContinuous: boolean };

/**
 * Saves the bucket in the restored backup policy. The lost replicas may have had it only in their configuration files,
 * and its address or key may have changed since the backup.
 */
const saveBucket = async (etcd: EtcdClient, bucket: BucketToSave, signal: AbortSignal): Promise<void> => {
  const policies = createBackupPolicyStore(etcd);
  const found = await policies.find(signal);
  const before = found?.record;
  const { cipher } = parseClusterKey(bucket.kit.clusterKey, 'the recovery kit').key;
  // The CA file was on the lost hosts.
  const { ca_file: _, ...kept } = before?.place?.s3 ?? { continuous: bucket.wasContinuous, ca_file: undefined };
  const secret = cipher.encrypt(bucket.s3.secret_access_key, policySecretContext('s3'));
  const record = {
    v: 1,
    rules: toRulesText(bucket.defaults),
    ...before,
    place: { ...before?.place, s3: { ...kept, ...bucket.s3, secret_access_key: secret } },
    setBy: REQUESTER,
    setAtMs: Date.now(),
    edit: randomBytes(8).readBigUInt64BE().toString(),
  } as const;
  await policies.put(record, found?.modRevision ?? 0n, { signal });
};
