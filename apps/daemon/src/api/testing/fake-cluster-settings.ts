import type { ClusterSettings } from '@quorate/core/api/cluster-settings';
import { describeClusterSettings } from '../../modules/cluster/settings/describe';
import type { SettingsService } from '../../modules/cluster/settings/service';

/** Creates cluster settings that always have their default values. */
export const createFakeClusterSettings = (replica: string): Pick<SettingsService, 'list' | 'update'> => {
  const list = async (): Promise<ClusterSettings> => ({
    settings: describeClusterSettings(null, []),
    replicas: [{ name: replica, isCurrent: true, problems: [] }],
    nodeLease: { configuredMs: 30_000, longestMs: 30_000, grantedMs: 30_000 },
    setBy: null,
    setAt: null,
    etag: '0',
  });
  return { list, update: list };
};
