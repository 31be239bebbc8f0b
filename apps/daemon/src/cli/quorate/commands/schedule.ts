import { EnqueuedSchema } from '@quorate/core/api/jobs';
import { ListSchedulesOutputSchema, PutScheduleInputSchema, type Schedule, ScheduleInputSchema, ScheduleOutputSchema } from '@quorate/core/api/schedules';
import { formatDuration } from '@quorate/core/config/duration';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { Option } from 'commander';
import type { z } from 'zod';
import type { QuorateClient } from '../client';
import type { Session } from '../session';
import { enqueuedView } from '../view/jobs';
import { scheduleLine, schedulesView, scheduleView } from '../view/schedules';
import { olderLine } from '../view/table';
import { type AddCommand, checkInput, confirm, noun, show, verb } from './command';
import { type JobOptions, jobOf, withJobOptions } from './job-enqueue';
import { awaitJobs } from './job-outcome';
import { type ListOptions, showPages, withSearch } from './paging';
import { watchPoll } from './watch';

const scheduleListCommand: AddCommand = (run) =>
  withSearch('name, kind, queue or payload', verb('list', 'List schedules by name: when each ticks next, and the job of its last tick.'))
    .addHelpText(
      'after',
      `
Examples:
  quorate schedule list
  quorate schedule list --all --json | jq -r '.schedules[] | select(.problem != null).name'`,
    )
    .action(
      run(async (session, options: ListOptions) => {
        const client = await session.connect();
        return showPages(session, options, {
          read: (page) => client.ask(ListSchedulesOutputSchema, (api, at) => api.schedules.list.query(page, at)),
          join: (before, next) => ({ ...next, schedules: [...before.schedules, ...next.schedules], unreadable: [...before.unreadable, ...next.unreadable] }),
          view: (page) => schedulesView(page, session.terminal.now()) + olderLine('schedule list', page.nextCursor),
        });
      }),
    );

const schedulePauseCommand: AddCommand = (run) =>
  verb('pause', 'Let a schedule make no more jobs. Needs the role operator.', ['quorate schedule pause nightly'])
    .argument('<schedule>', 'name, as "quorate schedule list" shows it')
    .action(
      run(async (session, _options, [name = '']) => {
        const client = await session.connect();
        const answer = await client.ask(ScheduleOutputSchema, (api, at) => api.schedules.pause.mutate({ name }, at));
        show(session, answer, () => scheduleLine(answer.schedule, session.terminal.now()));
      }),
    );

const scheduleRemoveCommand: AddCommand = (run) =>
  verb('delete', 'Delete a schedule; the jobs that it made stay. Asks for the name first. Needs the role operator.', [
    'quorate schedule remove nightly',
    'quorate schedule remove nightly --yes',
  ])
    .argument('<schedule>', 'name, as "quorate schedule list" shows it')
    .option('--yes', 'do not ask')
    .action(
      run(async (session, { yes }: { readonly yes?: boolean }, [name = '']) => {
        const client = await session.connect();
        let ifMatch = {};
        if (yes !== true) {
          const { schedule } = await client.ask(ScheduleOutputSchema, (api, at) => api.schedules.get.query({ name }, at));
          ifMatch = { ifMatch: schedule.etag };
          await confirm(session, { word: name, doing: `removing ${name}`, act: 'remove the schedule; its jobs stay', done: 'removed' });
        }
        const removed = await client.ask(ScheduleInputSchema, (api, at) => api.schedules.remove.mutate({ name, ...ifMatch }, at));
        show(session, removed, () => `removed ${removed.name}\n`);
      }),
    );

const scheduleResumeCommand: AddCommand = (run) =>
  verb('resume', 'Let a paused schedule go on with its next tick. Needs the role operator.', ['quorate schedule resume nightly'])
    .argument('<schedule>', 'name, as "quorate schedule list" shows it')
    .action(
      run(async (session, _options, [name = '']) => {
        const client = await session.connect();
        const answer = await client.ask(ScheduleOutputSchema, (api, at) => api.schedules.resume.mutate({ name }, at));
        show(session, answer, () => scheduleLine(answer.schedule, session.terminal.now()));
      }),
    );

const scheduleRunCommand: AddCommand = (run) =>
  verb('run', 'Enqueue the job of a schedule now, besides its ticks, also while it is paused. Needs the role operator.', [
    'quorate schedule run nightly',
    'quorate schedule run nightly --wait && echo done',
  ])
    .argument('<schedule>', 'name, as "quorate schedule list" shows it')
    .option('--wait', 'follow the job to its end; the exit status tells how it ended, as that of "quorate job wait"')
    .action(
      run(async (session, { wait }: { readonly wait?: boolean }, [name = '']) => {
        const client = await session.connect();
        const enqueued = await client.ask(EnqueuedSchema, (api, at) => api.schedules.run.mutate({ name }, at));
        if (wait === true) return awaitJobs(session, { client, ids: [enqueued.job.id], timeoutMs: null });
        return show(session, enqueued, () => enqueuedView(enqueued, session.terminal.now()));
      }),
    );

type Put = z.input<typeof PutScheduleInputSchema>;
type SetOptions = JobOptions & {
  readonly cron?: string;
  readonly zone?: string;
  readonly every?: string;
  readonly kind?: string;
  readonly missed?: Put['missed'];
  readonly overlap?: Put['overlap'];
  readonly paused?: boolean;
  readonly replace?: boolean;
};

const scheduleSetCommand: AddCommand = (run) =>
  withJobOptions(
    verb('set', 'Make a schedule, or change what is said of one that is there. Needs the role operator.')
      .argument('<schedule>', 'its name: lower-case letters, digits, ".", "_", "-"')
      .addOption(new Option('--cron <expression>', 'when it ticks: minute hour day month weekday, or six fields with seconds first').conflicts('every'))
      .option('--zone <zone>', 'time zone of --cron: Europe/Berlin (default: UTC)')
      .addOption(new Option('--every <duration>', 'how often it ticks instead: 30s, 15m, 1d').conflicts('zone'))
      .option('--kind <kind>', 'kind of the job that each tick makes'),
  )
    .addOption(
      new Option('--missed <policy>', 'ticks that nobody was there for: lost, one run for all, or each (default: once)').choices(['skip', 'once', 'all']),
    )
    .addOption(new Option('--overlap <policy>', 'a tick while the job of the one before is not over (default: allow)').choices(['allow', 'skip']))
    .option('--paused', 'make it paused')
    .option('--replace', 'keep nothing of what the schedule says now')
    .addHelpText(
      'after',
      `
Examples:
  quorate schedule set nightly --cron '0 3 * * *' --zone Europe/Berlin --kind command.run --payload @backup.json
  quorate schedule set heartbeat --every 5m --kind http.request --payload '{"url": "https://example.net/ping"}' --overlap skip --missed skip
  quorate schedule set nightly --cron '30 4 * * *'           keeps the job, changes when`,
    )
    .action(
      run(async (session, options: SetOptions, [name = '']) => {
        const client = await session.connect();
        const before = options.replace === true ? null : await find(client, name);
        const input = checkInput(PutScheduleInputSchema, await putOf(session, { name, options, before }));
        const answer = await client.ask(ScheduleOutputSchema, (api, at) => api.schedules.put.mutate(input, at));
        show(session, answer, () => scheduleView(answer.schedule, session.terminal.now()));
      }),
    );

const find = async (client: QuorateClient, name: string): Promise<Schedule | null> => {
  try {
    return (await client.ask(ScheduleOutputSchema, (api, at) => api.schedules.get.query({ name }, at))).schedule;
  } catch (thrown) {
    if (isAppError(thrown) && thrown.code === 'NOT_FOUND') return null;
    throw thrown;
  }
};

/** What the options say, and of the rest what was there. Throws INVALID_INPUT. */
const putOf = async (session: Session, { name, options, before }: { name: string; options: SetOptions; before: Schedule | null }): Promise<Put> => {
  const timing = timingOf(options, before);
  const kind = options.kind ?? before?.job.kind;
  if (timing === null || kind === undefined)
    throw new AppError('INVALID_INPUT', { message: `there is no schedule ${name} yet: it needs --kind, and --cron or --every` });
  return {
    name,
    timing,
    job: { ...(before === null ? {} : keptOf(before.job)), ...(await jobOf(session, kind, options)) },
    missed: options.missed ?? before?.missed ?? 'once',
    overlap: options.overlap ?? before?.overlap ?? 'allow',
    isPaused: options.paused ?? before?.isPaused ?? false,
    ...(before === null ? {} : { ifMatch: before.etag }),
  };
};

const timingOf = ({ cron, zone, every }: SetOptions, before: Schedule | null): Put['timing'] | null => {
  if (every !== undefined) return { every };
  const old = before?.timing;
  if (old !== undefined && 'everyMs' in old && cron === undefined) {
    if (zone === undefined) return { every: formatDuration(old.everyMs) };
    throw new AppError('INVALID_INPUT', { message: '--zone belongs to --cron, and this schedule ticks at an interval' });
  }
  const expression = cron ?? (old !== undefined && 'cron' in old ? old.cron : undefined);
  if (expression === undefined) return null;
  return { cron: expression, zone: zone ?? (old !== undefined && 'zone' in old ? old.zone : 'UTC') };
};

const keptOf = ({ retry, timeoutMs, replica, ...job }: Schedule['job']): Put['job'] => ({
  ...job,
  ...(replica === null ? {} : { replica }),
  ...(timeoutMs === null ? {} : { timeout: formatDuration(timeoutMs) }),
  ...(retry === null ? {} : { retry: { ...retry, first: formatDuration(retry.first), cap: formatDuration(retry.cap) } }),
});

const scheduleShowCommand: AddCommand = (run) =>
  verb('show', 'Show a schedule: its next five ticks, the job it makes, what became of the last tick.', [
    'quorate schedule show nightly',
    `quorate schedule show nightly --json | jq -r '.schedule.next[0]'`,
  ])
    .argument('<schedule>', 'name, as "quorate schedule list" shows it')
    .option('--watch', 'go on showing it until interrupted')
    .action(
      run(async (session, { watch }: { readonly watch?: boolean }, [name = '']) => {
        const client = await session.connect();
        const read = () => client.ask(ScheduleOutputSchema, (api, at) => api.schedules.get.query({ name }, at));
        const view = ({ schedule }: Awaited<ReturnType<typeof read>>) => scheduleView(schedule, session.terminal.now());
        if (watch === true) return watchPoll(session, read, view);
        const answer = await read();
        return show(session, answer, () => view(answer));
      }),
    );
/** `quorate schedule …`. */
export const scheduleCommand = noun('schedule', 'Schedules: jobs that come again, once for each tick in the whole cluster.', [
  scheduleListCommand,
  scheduleShowCommand,
  scheduleSetCommand,
  schedulePauseCommand,
  scheduleResumeCommand,
  scheduleRunCommand,
  scheduleRemoveCommand,
]);
