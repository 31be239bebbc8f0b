import { CHANNEL_KINDS, type Channel, type ChannelKind } from '@quorate/core/alerts/channel';
import {
  type AlertsOutput,
  AlertsOutputSchema,
  ChannelInputSchema,
  ChannelOutputSchema,
  MuteInputSchema,
  MutesOutputSchema,
  PutChannelInputSchema,
  PutChannelOutputSchema,
  UnmuteInputSchema,
} from '@quorate/core/api/alerts';
import { AppError } from '@quorate/core/errors/app-error';
import { type ConditionCode, type Severity, SeveritySchema } from '@quorate/core/health/condition';
import { formatTime } from '@quorate/core/text/format';
import { Option } from 'commander';
import type { Session } from '../session';
import { oneLine, table } from '../view/table';
import { type AddCommand, checkInput, confirm, noun, readSecretLines, show, verb } from './command';
import { foundView, withSearchAlone } from './paging';
import { showSecret } from './show-secret';

const read = async (session: Session, search?: string): Promise<AlertsOutput> =>
  (await session.connect()).ask(AlertsOutputSchema, (api, at) =>
    api.alerts.list.query(search ? { search } : undefined, at),
  );

const NO_CHANNEL =
  'No alert channels are configured, so alerts are not sent. Create one with "quorate alert channel set".\n';

const alertsView = ({ alerts, channels, mutes }: AlertsOutput, { terminal }: Session): string => {
  const rows = table<AlertsOutput['alerts'][number]>(
    [
      { title: 'STATE', cell: ({ until, severity }) => (until === null ? severity : 'resolved') },
      { title: 'HEALTH CHECK', cell: ({ code }) => code },
      { title: 'SUBJECT', cell: ({ subject }) => subject ?? '-' },
      { title: 'STARTED', cell: ({ since }) => formatTime(since) },
      { title: 'RESOLVED', cell: ({ until }) => (until === null ? '-' : formatTime(until)), extra: 1 },
      {
        title: 'NOTIFIED',
        cell: ({ notifiedChannels, isMuted }) =>
          [...notifiedChannels, ...(isMuted ? ['(muted)'] : [])].join(', ') || '-',
      },
    ],
    alerts,
    terminal,
  );
  return [
    alerts.length === 0 ? 'No alerts found.\n' : rows,
    ...(mutes.length === 0 ? [] : [mutesView({ mutes })]),
    ...(channels.length === 0 ? [NO_CHANNEL] : []),
  ].join('\n');
};

const mutesView = ({ mutes }: Pick<AlertsOutput, 'mutes'>): string =>
  mutes
    .map(
      ({ code, subject, until, reason, by }) =>
        `${oneLine(`muted until ${formatTime(until)}: ${code}${subject === null ? '' : ` on ${subject}`}, by ${by}${reason === '' ? '' : ` (${reason})`}`)}\n`,
    )
    .join('') || 'No alerts are muted.\n';

const channelsView = (channels: readonly Channel[], { terminal }: Session): string =>
  channels.length === 0
    ? NO_CHANNEL
    : table<Channel>(
        [
          { title: 'NAME', cell: ({ name }) => name },
          { title: 'KIND', cell: ({ kind }) => kind },
          { title: 'DESTINATION', cell: ({ origin, to }) => (to.length === 0 ? origin : to.join(', ')) },
          { title: 'MIN SEVERITY', cell: ({ severity }) => severity },
          {
            title: 'QUIET HOURS',
            cell: ({ quiet }) => (quiet === null ? '-' : `${quiet.from}-${quiet.to} ${quiet.timeZone}`),
            extra: 1,
          },
          { title: 'LAST ERROR', cell: ({ failure }) => failure ?? '-' },
        ],
        channels,
        terminal,
      );

const listCommand: AddCommand = (run) =>
  verb(
    'list',
    'List firing and recently resolved alerts, their delivery status and active mutes. Works without quorum.',
    ['quorate alert list', `quorate alert list --json | jq '.alerts[] | select(.until == null)'`],
  ).action(
    run(async (session) => {
      const all = await read(session);
      show(session, all, () => alertsView(all, session));
    }),
  );

const FINDING = ['<check>', 'health check code, as shown by "quorate status"'] as const;
const SUBJECT = ['[subject]', 'affected resource, usually a replica name (default: all resources)'] as const;

const muteCommand: AddCommand = (run) =>
  verb(
    'mute',
    'Mute alert notifications for a health check for a limited time. The failing health check is still displayed.',
    [
      'quorate alert mute DISK_NEARLY_FULL quorate-2 --for 2d --reason "new disk ordered"',
      'quorate alert mute RECOVERY_KIT_MISSING --for 30d',
    ],
  )
    .argument(...FINDING)
    .argument(...SUBJECT)
    .option('--for <duration>', 'how long to mute the alert, up to 365d', '1d')
    .option('--reason <text>', 'reason for muting the alert, shown to other users')
    .action(
      run(async (session, options: { for: string; reason?: string }, [finding, subject]) => {
        const input = checkInput(MuteInputSchema, {
          code: findingOf(finding),
          subject,
          for: options.for,
          reason: options.reason,
        });
        const now = await (await session.connect()).ask(MutesOutputSchema, (api, at) =>
          api.alerts.mute.mutate(input, at),
        );
        show(session, now, () => mutesView(now));
      }),
    );

const unmuteCommand: AddCommand = (run) =>
  verb('unmute', 'Resume alert notifications for a muted health check.', [
    'quorate alert unmute DISK_NEARLY_FULL quorate-2',
  ])
    .argument(...FINDING)
    .argument(...SUBJECT)
    .action(
      run(async (session, _options, [finding, subject]) => {
        const input = checkInput(UnmuteInputSchema, { code: findingOf(finding), subject });
        const now = await (await session.connect()).ask(MutesOutputSchema, (api, at) =>
          api.alerts.unmute.mutate(input, at),
        );
        show(session, now, () => mutesView(now));
      }),
    );

const findingOf = (text = ''): ConditionCode => {
  const parsed = UnmuteInputSchema.shape.code.safeParse(text.toUpperCase());
  if (parsed.success) return parsed.data;
  throw new AppError('INVALID_INPUT', {
    message: `unknown health check code ${JSON.stringify(text)}`,
    hint: 'Run "quorate status" to see the codes of failing health checks.',
  });
};

const channelListCommand: AddCommand = (run) =>
  withSearchAlone(
    'name, kind, recipients or severity',
    verb('list', 'List alert channels.', ['quorate alert channel list']),
  ).action(
    run(async (session, { search }: { readonly search?: string }) => {
      const { channels } = await read(session, search);
      show(session, { channels }, () => foundView(channelsView(channels, session), channels.length, search));
    }),
  );

type SetOptions = {
  readonly kind: ChannelKind;
  readonly url?: string;
  readonly urlStdin?: boolean;
  readonly secretStdin?: boolean;
  readonly from?: string;
  readonly to?: string[];
  readonly severity: Severity;
  readonly quietHours?: string;
  readonly timeZone: string;
};

const channelSetCommand: AddCommand = (run) =>
  verb(
    'set',
    'Create or replace an alert channel. The existing URL and secret are kept unless you specify new values.',
    [
      'quorate alert channel set pager --kind webhook --url https://hooks.example.net/quorate --severity critical',
      'quorate alert channel set chat --kind slack --url-stdin --quiet-hours 22:00-07:00 --time-zone Europe/Berlin',
      'quorate alert channel set phone --kind ntfy --url https://ntfy.example.net/cluster --secret-stdin',
      'quorate alert channel set mail --kind mail --url smtp://ops@mail.example.net:587 --secret-stdin --from quorate@example.net --to ops@example.net',
    ],
  )
    .argument('<name>', 'alert channel name')
    .addOption(new Option('--kind <kind>', 'type of alert channel').choices(CHANNEL_KINDS).makeOptionMandatory())
    .addOption(
      new Option('--url <url>', 'destination URL; for email, use smtp://USER@HOST:587 or smtps://USER@HOST').conflicts(
        'urlStdin',
      ),
    )
    .option('--url-stdin', 'read the URL from standard input, for URLs that contain a secret')
    .option(
      '--secret-stdin',
      'read the webhook signing secret, ntfy token or SMTP password from standard input (from the second line if --url-stdin is also used)',
    )
    .option('--from <address>', 'sender address for email notifications')
    .option('--to <address...>', 'recipient addresses for email notifications')
    .addOption(
      new Option('--severity <level>', 'minimum severity of alerts sent to this channel')
        .choices(SeveritySchema.options)
        .default('warning'),
    )
    .option('--quiet-hours <from-to>', 'daily period during which only critical alerts are sent, such as 22:00-07:00')
    .option('--time-zone <zone>', 'time zone for --quiet-hours', 'UTC')
    .action(
      run(async (session, options: SetOptions, [name = '']) => {
        const wanted = [...(options.urlStdin ? ['URL'] : []), ...(options.secretStdin ? ['secret'] : [])];
        const lines = wanted.length === 0 ? [] : await readSecretLines(session, wanted);
        const [url, secret] = options.urlStdin ? lines : [options.url, ...lines];
        const { kind, from, to, severity } = options;
        const input = checkInput(PutChannelInputSchema, {
          name,
          kind,
          url,
          secret,
          from,
          to,
          severity,
          quiet: quietOf(options),
        });
        const client = await session.connect();
        const newSecret = 'To set a new signing secret, run this command again with --secret-stdin.';
        const noteOn = (generated: string | null): string => {
          if (generated !== null)
            return `\nWebhook requests are signed with this secret, which is shown only once:\n  ${generated}\n`;
          return kind === 'webhook' && secret === undefined
            ? `\nThe channel keeps its signing secret, which cannot be shown again. ${newSecret}\n`
            : '';
        };
        await showSecret(session, {
          create: () => client.ask(PutChannelOutputSchema, (api, at) => api.alerts.putChannel.mutate(input, at)),
          view: (put) =>
            `${channelsView([put.channel], session)}${noteOn(put.secret)}\nTo send a test notification, run: quorate alert channel test ${name}\n`,
          recover: (put) =>
            put.secret === null
              ? 'The channel was saved.'
              : `The channel was saved, but its signing secret cannot be shown again. ${newSecret}`,
        });
      }),
    );

const quietOf = ({ quietHours, timeZone }: SetOptions) => {
  if (quietHours === undefined) return null;
  const [, from, to] = /^((?:[01]\d|2[0-3]):[0-5]\d)-((?:[01]\d|2[0-3]):[0-5]\d)$/.exec(quietHours) ?? [];
  if (from !== undefined && to !== undefined) return { from, to, timeZone };
  throw new AppError('INVALID_INPUT', {
    message: `invalid --quiet-hours ${JSON.stringify(quietHours)}: expected a time range such as 22:00-07:00`,
  });
};

const channelTestCommand: AddCommand = (run) =>
  verb('test', 'Send a test notification from the connected replica and wait until it is delivered.', [
    'quorate alert channel test pager',
  ])
    .argument('<name>', 'alert channel name')
    .action(
      run(async (session, _options, [name = '']) => {
        const input = checkInput(ChannelInputSchema, { name });
        const sent = await (await session.connect()).ask(ChannelOutputSchema, (api, at) =>
          api.alerts.testChannel.mutate(input, at),
        );
        show(session, sent, () => `delivered a test notification to ${sent.channel.origin}\n`);
      }),
    );

const channelDeleteCommand: AddCommand = (run) =>
  verb('delete', 'Delete an alert channel.', ['quorate alert channel delete pager --yes'])
    .argument('<name>', 'alert channel name')
    .option('--yes', 'skip the confirmation prompt')
    .action(
      run(async (session, { yes }: { yes?: boolean }, [name = '']) => {
        const input = checkInput(ChannelInputSchema, { name });
        const client = await session.connect();
        if (!yes)
          await confirm(session, {
            word: name,
            doing: `deleting ${name}`,
            act: 'delete this alert channel',
            done: 'deleted',
          });
        const deleted = await client.ask(ChannelInputSchema, (api, at) => api.alerts.deleteChannel.mutate(input, at));
        show(session, deleted, () => `deleted ${name}\n`);
      }),
    );

/** `quorate alert …`. */
export const alertCommand = noun('alert', 'List and mute alerts, and manage alert channels.', [
  listCommand,
  noun('channel', 'Manage alert channels (webhook, Slack, ntfy and email).', [
    channelListCommand,
    channelSetCommand,
    channelTestCommand,
    channelDeleteCommand,
  ]),
  muteCommand,
  unmuteCommand,
]);
