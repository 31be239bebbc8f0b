import type { SettingsOutput } from '@quorate/core/api/settings';
import { QUORATE_VERSION } from '@quorate/core/version';
import { describeSettings } from '../../config/describe-settings';
import type { ServiceContext } from '../../platform/context';
import { createSettingsEditor, type EditorContext } from './editor';

export type SettingsService = ReturnType<typeof createSettingsEditor> & { readonly show: () => SettingsOutput };

type SettingsContext = EditorContext & Pick<ServiceContext, 'paths' | 'self'> & Pick<SettingsOutput, 'configFile'>;
export type Installation = Pick<SettingsOutput, 'timers'> & { readonly etcdVersion: string };

/**
 * Creates the service that edits the cluster settings, and reports this replica's effective configuration, versions and
 * start time.
 */
export const createSettingsService = (
  context: SettingsContext,
  { etcdVersion, timers }: Installation,
): SettingsService => {
  const { clock, config, configFile, observer, paths, self } = context;
  const startedAt = new Date(clock.now()).toISOString();
  return {
    ...createSettingsEditor(context),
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
      settings: describeSettings(config),
    }),
  };
};
