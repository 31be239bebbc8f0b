// Defines the API procedures for incidents, alert channels and mutes.

import {
  AlertsOutputSchema,
  ChannelInputSchema,
  ChannelOutputSchema,
  MuteInputSchema,
  MutesOutputSchema,
  PutChannelInputSchema,
  PutChannelOutputSchema,
  UnmuteInputSchema,
} from '@quorate/core/api/alerts';
import { IncidentDetailsSchema, IncidentInputSchema, ListIncidentsOutputSchema } from '@quorate/core/api/incidents';
import { filterBySearch, SearchInputSchema } from '@quorate/core/api/search';
import { t } from '../../../platform/rpc/init';
import {
  adminProcedure,
  operatorProcedure,
  toMutationContext,
  viewerProcedure,
} from '../../../platform/rpc/procedures';
import type { AlertsService } from './service';

declare module '../../../platform/rpc/services' {
  interface ApiServices {
    readonly alerts: Omit<AlertsService, 'watch'>;
  }
}

const rest = { tag: 'alerts' } as const;

export const incidentsRouter = t.router({
  list: viewerProcedure
    .meta({ rest: { ...rest, method: 'GET', path: '/v1/incidents', summary: 'List open and past incidents' } })
    .output(ListIncidentsOutputSchema)
    .query(({ ctx }) => ctx.services.alerts.listIncidents()),

  get: viewerProcedure
    .meta({
      rest: { ...rest, method: 'GET', path: '/v1/incidents/{id}', summary: 'Get an incident with its timeline' },
    })
    .input(IncidentInputSchema.strict())
    .output(IncidentDetailsSchema)
    .query(({ ctx, input }) => ctx.services.alerts.getIncident(input.id)),
});

export const alertsRouter = t.router({
  list: viewerProcedure
    .meta({
      rest: {
        ...rest,
        method: 'GET',
        path: '/v1/alerts',
        summary: 'List the mutes, and the alert channels that match the search',
      },
    })
    .input(SearchInputSchema)
    .output(AlertsOutputSchema)
    .query(async ({ ctx, input, signal }) => {
      const all = await ctx.services.alerts.list(signal ?? ctx.closing);
      return {
        ...all,
        channels: [
          ...filterBySearch(all.channels, input?.search, ({ name, kind, origin, to, severity }) => [
            name,
            kind,
            origin,
            ...to,
            severity,
          ]),
        ],
      };
    }),

  putChannel: adminProcedure
    .meta({
      rest: {
        ...rest,
        method: 'PUT',
        path: '/v1/alerts/channels/{name}',
        summary: 'Create or replace an alert channel',
      },
    })
    .input(PutChannelInputSchema.strict())
    .output(PutChannelOutputSchema)
    .mutation(({ ctx, input, signal }) => ctx.services.alerts.putChannel(input, toMutationContext(ctx, signal))),

  testChannel: operatorProcedure
    .meta({
      rest: {
        ...rest,
        method: 'POST',
        path: '/v1/alerts/channels/{name}/test',
        summary: 'Send a test notification to an alert channel and wait for delivery',
      },
    })
    .input(ChannelInputSchema.strict())
    .output(ChannelOutputSchema)
    .mutation(({ ctx, input, signal }) => ctx.services.alerts.testChannel(input, toMutationContext(ctx, signal))),

  deleteChannel: adminProcedure
    .meta({
      rest: { ...rest, method: 'DELETE', path: '/v1/alerts/channels/{name}', summary: 'Delete an alert channel' },
    })
    .input(ChannelInputSchema.strict())
    .output(ChannelInputSchema)
    .mutation(async ({ ctx, input, signal }) => {
      await ctx.services.alerts.deleteChannel(input, toMutationContext(ctx, signal));
      return input;
    }),

  mute: operatorProcedure
    .meta({
      rest: {
        ...rest,
        method: 'PUT',
        path: '/v1/alerts/mutes/{code}',
        summary: 'Mute the alerts of a health check for a limited time',
      },
    })
    .input(MuteInputSchema.strict())
    .output(MutesOutputSchema)
    .mutation(({ ctx, input, signal }) => ctx.services.alerts.mute(input, toMutationContext(ctx, signal))),

  unmute: operatorProcedure
    .meta({
      rest: {
        ...rest,
        method: 'DELETE',
        path: '/v1/alerts/mutes/{code}',
        summary: 'Unmute the alerts of a health check',
      },
    })
    .input(UnmuteInputSchema.strict())
    .output(MutesOutputSchema)
    .mutation(({ ctx, input, signal }) => ctx.services.alerts.unmute(input, toMutationContext(ctx, signal))),
});
