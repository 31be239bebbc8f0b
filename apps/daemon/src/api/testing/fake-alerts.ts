import type { Channel } from '@quorate/core/api/alert-channels';
import type { AlertsOutput, Mute } from '@quorate/core/api/alerts';
import type { IncidentDetails } from '@quorate/core/api/incidents';
import { AppError } from '@quorate/core/errors/app-error';
import type { ApiServices } from '../../platform/rpc/services';

const minutesAgo = (minutes: number): string => new Date(Date.now() - minutes * 60_000).toISOString();
const CHANNEL_DEFAULTS = {
  from: null,
  to: [],
  severity: 'warning',
  quiet: null,
  failure: null,
  updatedBy: 'ada',
} satisfies Partial<Channel>;

const sampleIncident = (): IncidentDetails => ({
  id: '3f9a1c0b7e21',
  severity: 'critical',
  cause: { kind: 'host', name: 'quorate-2' },
  code: 'HOST_DOWN',
  subject: 'quorate-2',
  title: 'Host quorate-2 is down.',
  effect: '1 VM is down: db.',
  response: 'web restarted on quorate-0 after 14 s.',
  nextStep: { text: 'Check the power and the network of quorate-2.', action: 'replace-host', target: 'quorate-2' },
  vms: [{ name: 'db', state: 'down' }],
  since: minutesAgo(300),
  until: minutesAgo(296),
  timeline: [
    { at: minutesAgo(300), text: 'Host quorate-2 is down. 2 VMs are down: db, web.' },
    { at: minutesAgo(299), text: 'web restarted on quorate-0 after 14 s.' },
    { at: minutesAgo(296), text: 'The incident ended.' },
  ],
  checks: [],
  isMuted: false,
  notifiedChannels: ['mail', 'pager'],
});

const sampleAlerts = (): AlertsOutput => ({
  channels: [
    {
      ...CHANNEL_DEFAULTS,
      name: 'mail',
      kind: 'mail',
      origin: 'smtp://mail.example.net:587',
      from: 'quorate@example.net',
      to: ['ops@example.net'],
      failure: 'quorate-0 cannot reach mail.example.net:587: no response within 10 s',
    },
    {
      ...CHANNEL_DEFAULTS,
      name: 'pager',
      kind: 'webhook',
      origin: 'https://hooks.example.net',
      quiet: { from: '22:00', to: '07:00', timeZone: 'Europe/Berlin' },
    },
  ],
  mutes: [
    {
      code: 'RECOVERY_KIT_MISSING',
      subject: null,
      until: minutesAgo(-4_000),
      reason: 'will be created after the data center migration',
      by: 'ada',
    },
  ],
});

/** Creates an in-memory alerts service that sends nothing. `hasSampleData` adds example alerts, channels and a mute. */
export const fakeAlerts = (hasSampleData = false): ApiServices['alerts'] => {
  let state: AlertsOutput = hasSampleData ? sampleAlerts() : { channels: [], mutes: [] };
  const channelsExcept = (name: string) => state.channels.filter((existing) => existing.name !== name);
  const replaceMutes = async (
    { code, subject }: { readonly code: string; readonly subject?: string | undefined },
    replacements: readonly Mute[],
  ) => {
    state = {
      ...state,
      mutes: [
        ...state.mutes.filter((existing) => existing.code !== code || existing.subject !== (subject ?? null)),
        ...replacements,
      ],
    };
    return { mutes: state.mutes };
  };
  return {
    list: async () => state,
    listIncidents: () => ({ incidents: hasSampleData ? [sampleIncident()] : [] }),
    getIncident: (id) => ({ ...sampleIncident(), id }),
    putChannel: async ({ name, kind, url = 'https://hooks.example.net', from = null, to, severity, quiet, secret }) => {
      const channel = {
        ...CHANNEL_DEFAULTS,
        name,
        kind,
        origin: `${new URL(url).protocol}//${new URL(url).host}`,
        from,
        to,
        severity,
        quiet,
      };
      state = { ...state, channels: [...channelsExcept(name), channel] };
      return { channel, secret: kind === 'webhook' && secret === undefined ? 'made-up-secret' : null };
    },
    testChannel: async ({ name }) => {
      const channel = state.channels.find((existing) => existing.name === name);
      if (channel === undefined) throw new AppError('NOT_FOUND', { message: `channel ${name} does not exist` });
      if (channel.failure !== null) throw new AppError('HOST_UNREACHABLE', { message: channel.failure });
      return { channel };
    },
    deleteChannel: async ({ name }) => {
      state = { ...state, channels: channelsExcept(name) };
    },
    mute: (input, { actor }) =>
      replaceMutes(input, [
        {
          code: input.code,
          subject: input.subject ?? null,
          until: minutesAgo(-input.for / 60_000),
          reason: input.reason ?? '',
          by: actor.name,
        },
      ]),
    unmute: (input) => replaceMutes(input, []),
  };
};
