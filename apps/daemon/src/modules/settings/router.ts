// The API procedures for the cluster settings and for this replica's configuration.

import { ClusterSettingsSchema, UpdateSettingsInputSchema } from '@quorate/core/api/cluster-settings';
import { SettingsOutputSchema } from '@quorate/core/api/settings';
import { t } from '../../platform/rpc/init';
import { adminProcedure, toMutationContext, viewerProcedure } from '../../platform/rpc/procedures';
import type { SettingsService } from './service';

declare module '../../platform/rpc/services' {
  interface ApiServices {
    readonly settings: SettingsService;
  }
}

const showSettings = viewerProcedure
  .meta({
    rest: {
      method: 'GET',
      path: '/v1/settings',
      summary: 'Get the effective configuration of this replica, with secrets hidden',
      tag: 'settings',
    },
  })
  .output(SettingsOutputSchema)
  .query(({ ctx }) => ctx.services.settings.show());

const list = viewerProcedure
  .meta({
    rest: {
      method: 'GET',
      path: '/v1/settings/cluster',
      summary: 'List the cluster settings, and the replicas that override them',
      tag: 'settings',
    },
  })
  .output(ClusterSettingsSchema)
  .query(({ ctx, signal }) => ctx.services.settings.list(signal ?? ctx.closing));

const update = adminProcedure
  .meta({
    rest: {
      method: 'PATCH',
      path: '/v1/settings/cluster',
      summary: 'Change cluster settings',
      tag: 'settings',
    },
  })
  .input(UpdateSettingsInputSchema)
  .output(ClusterSettingsSchema)
  .mutation(({ ctx, input, signal }) =>
    ctx.services.settings.update(input, { ...toMutationContext(ctx, signal), audit: ctx.audit }),
  );

export const settingsRouter = t.router({ show: showSettings, list, update });
