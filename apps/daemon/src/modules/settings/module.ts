/** The entry point of the settings module, which stores the settings that all replicas share. */
import type { ContextOf } from '../../platform/context';
import { createSettingsService, type Installation } from './service';

export const startSettingsModule = (context: ContextOf<typeof createSettingsService>, installation: Installation) => ({
  services: { settings: createSettingsService(context, installation) },
});
