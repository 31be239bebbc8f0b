/** In-memory cluster settings with the real validation, for the tests of the API, the CLI and the dashboard. */
import type { ClusterSettings } from '@quorate/core/api/cluster-settings';
import type { SettingsRecord } from '@quorate/core/config/cluster-settings';
import { lazy } from '@quorate/kit/lazy';
import { clusterKeyFromBytes } from '@quorate/pki/secret-cipher';
import { describeClusterSettings } from '../../modules/cluster/settings/describe';
import { planSettingsUpdate } from '../../modules/cluster/settings/plan-update';
import type { SettingsService } from '../../modules/cluster/settings/service';
import type { SettingsReport } from '../../modules/cluster/settings/store';

const clusterKey = lazy(() => clusterKeyFromBytes(Buffer.alloc(32, 1)));

/** The configuration file of `replica` overrides `node.heartbeat`. */
export const createFakeClusterSettings = (replica: string): Pick<SettingsService, 'list' | 'update'> => {
  let record: SettingsRecord | null = null;
  const report: SettingsReport = {
    v: 1,
    name: replica,
    edit: null,
    startedAtMs: 0,
    values: { 'node.heartbeat': '2s' },
    overrides: { 'node.heartbeat': '/etc/quorate/quorate.yaml:7' },
    problems: [],
    lease: { configuredMs: 30_000, longestMs: 30_000 },
  };
  const list = async (): Promise<ClusterSettings> => ({
    settings: describeClusterSettings(record, [report]),
    replicas: [{ name: replica, isCurrent: true, problems: [] }],
    nodeLease: { ...report.lease, grantedMs: 30_000 },
    setBy: record?.setBy ?? null,
    setAt: record && new Date(record.setAtMs).toISOString(),
    etag: record?.edit ?? '0',
  });
  return {
    list,
    update: (input, { actor }) => {
      const { values, secrets } = planSettingsUpdate(
        { actor, clusterKey },
        record ?? { values: {}, secrets: {} },
        input,
      );
      const edit = String(Number(record?.edit ?? 0) + 1);
      record = { v: 1, values, secrets, edit, setBy: actor.name, setAtMs: Date.now() };
      return list();
    },
  };
};
