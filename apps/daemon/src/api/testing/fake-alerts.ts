import type { Channel } from '@quorate/core/alerts/channel';
import type { AlertsOutput, Mute } from '@quorate/core/api/alerts';
import { AppError } from '@quorate/core/errors/app-error';
import { buildCondition } from '@quorate/core/health/catalogue';
import { exampleFacts } from '@quorate/core/health/example-facts';
import type { ApiServices } from '../../platform/rpc/services';

const ago = (minutes: number): string => new Date(Date.now() - minutes * 60_000).toISOString();
const CHANNEL = {
  from: null,
  to: [],
  severity: 'warning',
  quiet: null,
  failure: null,
  updatedBy: 'ada',
} satisfies Partial<Channel>;

const past = (): AlertsOutput => ({
  alerts: [
    {
      ...buildCondition('DISK_NEARLY_FULL', exampleFacts.DISK_NEARLY_FULL),
      id: 'a1',
      since: ago(42),
      until: null,
      isMuted: false,
      notifiedChannels: ['pager'],
    },
    {
      ...buildCondition('MEMBER_UNREACHABLE', exampleFacts.MEMBER_UNREACHABLE),
      id: 'a2',
      since: ago(300),
      until: ago(296),
      isMuted: false,
      notifiedChannels: ['mail', 'pager'],
    },
  ],
  channels: [
    {
      ...CHANNEL,
      name: 'mail',
      kind: 'mail',
      origin: 'smtp://mail.example.net:587',
      from: 'quorate@example.net',
      to: ['ops@example.net'],
      failure: 'quorate-0 cannot reach mail.example.net:587: no response within 10 s',
    },
    {
      ...CHANNEL,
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
      until: ago(-4_000),
      reason: 'will be created after the data center migration',
      by: 'ada',
    },
  ],
});

/** Channels and mutes in memory; nothing is sent. */
export const fakeAlerts = (hasPast = false): ApiServices['alerts'] => {
  let all: AlertsOutput = hasPast ? past() : { alerts: [], channels: [], mutes: [] };
  const others = (name: string) => all.channels.filter((one) => one.name !== name);
  const withMutes = async (
    { code, subject }: { readonly code: string; readonly subject?: string | undefined },
    more: readonly Mute[],
  ) => {
    all = {
      ...all,
      mutes: [...all.mutes.filter((one) => one.code !== code || one.subject !== (subject ?? null)), ...more],
    };
    return { mutes: all.mutes };
  };
  return {
    list: async () => all,
    putChannel: async ({ name, kind, url = 'https://hooks.example.net', from = null, to, severity, quiet, secret }) => {
      const channel = {
        ...CHANNEL,
        name,
        kind,
        origin: `${new URL(url).protocol}//${new URL(url).host}`,
        from,
        to,
        severity,
        quiet,
      };
      all = { ...all, channels: [...others(name), channel] };
      return { channel, secret: kind === 'webhook' && secret === undefined ? 'made-up-secret' : null };
    },
    testChannel: async ({ name }) => {
      const channel = all.channels.find((one) => one.name === name);
      if (channel === undefined) throw new AppError('NOT_FOUND', { message: `channel ${name} does not exist` });
      if (channel.failure !== null) throw new AppError('HOST_UNREACHABLE', { message: channel.failure });
      return { channel };
    },
    deleteChannel: async ({ name }) => {
      all = { ...all, channels: others(name) };
    },
    mute: (input, { actor }) =>
      withMutes(input, [
        {
          code: input.code,
          subject: input.subject ?? null,
          until: ago(-input.for / 60_000),
          reason: input.reason ?? '',
          by: actor.name,
        },
      ]),
    unmute: (input) => withMutes(input, []),
  };
};
