import type { SettingsOutput } from '@quorate/core/api/settings';
import { QUORATE_VERSION } from '@quorate/core/version';
import { describeSettings } from '../../../config/describe-settings';
import type { ServiceContext } from '../../../platform/context';

export type SettingsService = { readonly show: () => SettingsOutput };

type SettingsContext = Pick<ServiceContext, 'clock' | 'config' | 'observer' | 'paths' | 'self'> &
  Pick<SettingsOutput, 'configFile'>;
type Installation = Pick<SettingsOutput, 'timers'> & { readonly etcdVersion: string };

/**
 * Creates the service that reports this replica's effective configuration, versions and start time, for the dashboard's
 * settings page.
 */
export const createSettingsService = (
  { clock, config, configFile, observer, paths, self }: SettingsContext,
  { etcdVersion, timers }: Installation,
): SettingsService => {
  const startedAt = new Date(clock.now()).toISOString();
  const settings = describeSettings(config);
  return {
    show: () => ({
      replica: self().name,
      configFile,
      dataDir: paths.dataDir,
      versions: {
        quorate: QUORATE_VERSION,
        etcd: observer.etcdStatus()?.version ?? etcdVersion,
        node: process.versions.node,
      },
      timers,
      startedAt,
      settings,
    }),
  };
};
