// The API procedure that shows this replica's configuration.

import { SettingsOutputSchema } from '@quorate/core/api/settings';
import { t } from '../../../platform/rpc/init';
import { viewerProcedure } from '../../../platform/rpc/procedures';
import type { SettingsService } from './service';

declare module '../../../platform/rpc/services' {
  interface ApiServices {
    readonly settings: SettingsService;
  }
}

const showSettings = viewerProcedure
  .meta({
    rest: {
      method: 'GET',
      path: '/v1/settings',
      status: 200,
      summary: 'Get the effective configuration of this replica, with secrets hidden',
      tag: 'settings',
    },
  })
  .output(SettingsOutputSchema)
  .query(({ ctx }) => ctx.services.settings.show());

export const settingsRouter = t.router({ show: showSettings });
