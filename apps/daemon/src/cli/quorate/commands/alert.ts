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
import { Option } from 'commander';
import type { Session } from '../session';
import { oneLine, table } from '../view/table';
import { type AddCommand, checkInput, confirm, noun, readSecretLines, show, verb } from './command';
import { foundView, withSearchAlone } from './paging';
import { showSecret } from './show-secret';

const read = async (session: Session, search?: string): Promise<AlertsOutput> =>
  (await session.connect()).ask(AlertsOutputSchema, (api, at) => api.alerts.list.query(search ? { search } : undefined, at));

const NO_CHANNEL = 'There is no channel: nobody is told. Make one with "quorate alert channel set".\n';

const alertsView = ({ alerts, channels, mutes }: AlertsOutput, { terminal }: Session): string => {
  const rows = table<AlertsOutput['alerts'][number]>(
    [
      { title: 'STATE', cell: ({ until, severity }) => (until === null ? severity : 'resolved') },
      { title: 'FINDING', cell: ({ code }) => code },
      { title: 'ABOUT', cell: ({ subject }) => subject ?? '-' },
      { title: 'SINCE', cell: ({ since }) => since },
      { title: 'UNTIL', cell: ({ until }) => until ?? '-', extra: 1 },
      { title: 'TOLD', cell: ({ told, isMuted }) => [...told, ...(isMuted ? ['(muted)'] : [])].join(', ') || '-' },
    ],
    alerts,
    terminal,
  );
  return [
    alerts.length === 0 ? 'No alert has been raised.\n' : rows,
    ...(mutes.length === 0 ? [] : [mutesView({ mutes })]),
    ...(channels.length === 0 ? [NO_CHANNEL] : []),
  ].join('\n');
};

const mutesView = ({ mutes }: Pick<AlertsOutput, 'mutes'>): string =>
  mutes
    .map(
      ({ code, subject, until, reason, by }) =>
        `${oneLine(`muted until ${until}: ${code}${subject === null ? '' : ` of ${subject}`}, by ${by}${reason === '' ? '' : ` (${reason})`}`)}\n`,
    )
    .join('') || 'Nothing is muted.\n';

const channelsView = (channels: readonly Channel[], { terminal }: Session): string =>
  channels.length === 0
    ? NO_CHANNEL
    : table<Channel>(
        [
          { title: 'NAME', cell: ({ name }) => name },
          { title: 'KIND', cell: ({ kind }) => kind },
          { title: 'TO', cell: ({ origin, to }) => (to.length === 0 ? origin : to.join(', ')) },
          { title: 'FROM SEVERITY', cell: ({ severity }) => severity },
          { title: 'QUIET', cell: ({ quiet }) => (quiet === null ? '-' : `${quiet.from}-${quiet.to} ${quiet.timeZone}`), extra: 1 },
          { title: 'FAILING', cell: ({ failure }) => failure ?? '-' },
        ],
        channels,
        terminal,
      );

const listCommand: AddCommand = (run) =>
  verb('list', 'List the alerts that stand and the newest that have passed, who was told, and what is muted. Works without quorum too.', [
    'quorate alert list',
    `quorate alert list --json | jq '.alerts[] | select(.until == null)'`,
  ]).action(
    run(async (session) => {
      const all = await read(session);
      show(session, all, () => alertsView(all, session));
    }),
  );

const FINDING = ['<check>', 'its code, as "quorate cluster status" shows it'] as const;
const SUBJECT = ['[subject]', 'what it is about, mostly a replica; without it, whatever it is about'] as const;

const muteCommand: AddCommand = (run) =>
  verb('mute', 'Send no alerts for a finding for some time. It is shown as before.', [
    'quorate alert mute DISK_NEARLY_FULL quorate-2 --for 2d --reason "disk is ordered"',
    'quorate alert mute RECOVERY_KIT_MISSING --for 30d',
  ])
    .argument(...FINDING)
    .argument(...SUBJECT)
    .option('--for <duration>', 'for how long, 365d at most', '1d')
    .option('--reason <text>', 'for whoever wonders')
    .action(
      run(async (session, options: { for: string; reason?: string }, [finding, subject]) => {
        const input = checkInput(MuteInputSchema, { code: findingOf(finding), subject, for: options.for, reason: options.reason });
        const now = await (await session.connect()).ask(MutesOutputSchema, (api, at) => api.alerts.mute.mutate(input, at));
        show(session, now, () => mutesView(now));
      }),
    );

const unmuteCommand: AddCommand = (run) =>
  verb('unmute', 'Send alerts for a finding again.', ['quorate alert unmute DISK_NEARLY_FULL quorate-2'])
    .argument(...FINDING)
    .argument(...SUBJECT)
    .action(
      run(async (session, _options, [finding, subject]) => {
        const input = checkInput(UnmuteInputSchema, { code: findingOf(finding), subject });
        const now = await (await session.connect()).ask(MutesOutputSchema, (api, at) => api.alerts.unmute.mutate(input, at));
        show(session, now, () => mutesView(now));
      }),
    );

const findingOf = (text = ''): ConditionCode => {
  const parsed = UnmuteInputSchema.shape.code.safeParse(text.toUpperCase());
  if (parsed.success) return parsed.data;
  throw new AppError('INVALID_INPUT', {
    message: `there is no finding ${JSON.stringify(text)}`,
    hint: '"quorate cluster status" shows the codes of those that stand.',
  });
};

const channelListCommand: AddCommand = (run) =>
  withSearchAlone('name, kind, receivers or severity', verb('list', 'List the channels.', ['quorate alert channel list'])).action(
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
  verb('set', 'Make a channel, or replace it. URL and secret stay unless they are given.', [
    'quorate alert channel set pager --kind webhook --url https://hooks.example.net/quorate --severity critical',
    'quorate alert channel set chat --kind slack --url-stdin --quiet-hours 22:00-07:00 --time-zone Europe/Berlin',
    'quorate alert channel set phone --kind ntfy --url https://ntfy.example.net/cluster --secret-stdin',
    'quorate alert channel set mail --kind mail --url smtp://ops@mail.example.net:587 --secret-stdin --from quorate@example.net --to ops@example.net',
  ])
    .argument('<name>', 'name of the channel')
    .addOption(new Option('--kind <kind>', 'how messages are sent').choices(CHANNEL_KINDS).makeOptionMandatory())
    .addOption(new Option('--url <url>', 'where to send; for mail smtp://USER@HOST:587 or smtps://USER@HOST').conflicts('urlStdin'))
    .option('--url-stdin', 'read the URL from standard input, where it is a secret itself')
    .option('--secret-stdin', 'read from standard input, after the URL: what a webhook is signed with, the token of ntfy, the password of mail')
    .option('--from <address>', 'of mail: the sender')
    .option('--to <address...>', 'of mail: who gets it')
    .addOption(new Option('--severity <level>', 'the least that it is told of').choices(SeveritySchema.options).default('warning'))
    .option('--quiet-hours <from-to>', 'every day, when only what is critical is sent: 22:00-07:00')
    .option('--time-zone <zone>', 'of the quiet times', 'UTC')
    .action(
      run(async (session, options: SetOptions, [name = '']) => {
        const wanted = [...(options.urlStdin ? ['URL'] : []), ...(options.secretStdin ? ['secret'] : [])];
        const lines = wanted.length === 0 ? [] : await readSecretLines(session, wanted);
        const [url, secret] = options.urlStdin ? lines : [options.url, ...lines];
        const { kind, from, to, severity } = options;
        const input = checkInput(PutChannelInputSchema, { name, kind, url, secret, from, to, severity, quiet: quietOf(options) });
        const client = await session.connect();
        const newSecret = 'To set a new signing secret, run this command again with --secret-stdin.';
        const noteOn = (generated: string | null): string => {
          if (generated !== null) return `\nIts messages are signed with this secret, which is not shown again:\n  ${generated}\n`;
          return kind === 'webhook' && secret === undefined ? `\nThe channel keeps its signing secret, which cannot be shown again. ${newSecret}\n` : '';
        };
        await showSecret(session, {
          create: () => client.ask(PutChannelOutputSchema, (api, at) => api.alerts.putChannel.mutate(input, at)),
          view: (put) => `${channelsView([put.channel], session)}${noteOn(put.secret)}\nTry it: quorate alert channel test ${name}\n`,
          recover: (put) =>
            put.secret === null ? 'The channel was saved.' : `The channel was saved, but its signing secret cannot be shown again. ${newSecret}`,
        });
      }),
    );

const quietOf = ({ quietHours, timeZone }: SetOptions) => {
  if (quietHours === undefined) return null;
  const [, from, to] = /^((?:[01]\d|2[0-3]):[0-5]\d)-((?:[01]\d|2[0-3]):[0-5]\d)$/.exec(quietHours) ?? [];
  if (from !== undefined && to !== undefined) return { from, to, timeZone };
  throw new AppError('INVALID_INPUT', { message: `--quiet-hours ${JSON.stringify(quietHours)} is not two times of day, as 22:00-07:00` });
};

const channelTestCommand: AddCommand = (run) =>
  verb('test', 'Send a test from the replica that is asked, and wait until it has arrived.', ['quorate alert channel test pager'])
    .argument('<name>', 'name of the channel')
    .action(
      run(async (session, _options, [name = '']) => {
        const input = checkInput(ChannelInputSchema, { name });
        const sent = await (await session.connect()).ask(ChannelOutputSchema, (api, at) => api.alerts.testChannel.mutate(input, at));
        show(session, sent, () => `${sent.channel.origin} has taken the test\n`);
      }),
    );

const channelDeleteCommand: AddCommand = (run) =>
  verb('delete', 'Delete a channel. Asks for its name first.', ['quorate alert channel delete pager --yes'])
    .argument('<name>', 'name of the channel')
    .option('--yes', 'do not ask')
    .action(
      run(async (session, { yes }: { yes?: boolean }, [name = '']) => {
        const input = checkInput(ChannelInputSchema, { name });
        const client = await session.connect();
        if (!yes) await confirm(session, { word: name, doing: `deleting ${name}`, act: 'delete it; it is told nothing any more', done: 'deleted' });
        const deleted = await client.ask(ChannelInputSchema, (api, at) => api.alerts.deleteChannel.mutate(input, at));
        show(session, deleted, () => `deleted ${name}\n`);
      }),
    );

/** `quorate alert …`. */
export const alertCommand = noun('alert', 'Who is told when something is wrong, and what they were told.', [
  listCommand,
  noun('channel', 'Where alerts go: a webhook, a chat, ntfy, mail.', [channelListCommand, channelSetCommand, channelTestCommand, channelDeleteCommand]),
  muteCommand,
  unmuteCommand,
]);
