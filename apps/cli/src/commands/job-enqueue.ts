import { createReadStream } from 'node:fs';
import { readFile, stat } from 'node:fs/promises';
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import {
  EnqueuedJobsSchema,
  EnqueuedSchema,
  EnqueueJobSchema,
  JOB_BULK_BODY_MAX_BYTES,
  JOB_BULK_MAX,
  JOB_PAYLOAD_MAX_BYTES,
} from '@quorate/core/api/jobs';
import { AppError, isAppError, toAppError } from '@quorate/core/errors/app-error';
import type { Command } from 'commander';
import type { z } from 'zod';
import type { QuorateClient } from '../client';
import type { Session } from '../session';
import { enqueuedView } from '../view/jobs';
import { count } from '../view/words';
import { type AddCommand, checkInput, show, verb, wholeNumber } from './command';
import { awaitJobs } from './job-outcome';

// What a job is given to work with, as a command line says it.

/** JSON with white space may be longer than what is sent of it. */
const MAX_TEXT_CHARS = 4 * JOB_PAYLOAD_MAX_BYTES;

type Payload = Readonly<Record<string, unknown>>;

/** The object behind `--payload`: JSON itself, `@file`, or `-` for standard input. Throws INVALID_INPUT, PAYLOAD_TOO_LARGE. */
const readPayload = async ({ terminal }: Session, given: string): Promise<Payload> => {
  if (given === '-') return parsePayload(await terminal.readInput(MAX_TEXT_CHARS), 'standard input');
  return given.startsWith('@')
    ? parsePayload(await readText(given.slice(1)), given.slice(1))
    : parsePayload(given, '--payload');
};

/** Throws INVALID_INPUT for what is no object. */
const parsePayload = (text: string, where: string): Payload => {
  const value = jsonOf(text, where);
  if (typeof value === 'object' && value !== null && !Array.isArray(value)) return value as Payload;
  throw new AppError('INVALID_INPUT', {
    message: `${where}: the job payload must be a JSON object, such as {"name": "value"}`,
  });
};

const jsonOf = (text: string, where: string): unknown => {
  try {
    return JSON.parse(text);
  } catch (cause) {
    throw new AppError('INVALID_INPUT', {
      message: `${where} is not valid JSON`,
      cause,
      hint: 'Quote the JSON for your shell (--payload \'{"url": "https://…"}\'), or read it from a file (--payload @file.json).',
    });
  }
};

const readText = async (file: string): Promise<string> => {
  try {
    if ((await stat(file)).size > MAX_TEXT_CHARS)
      throw new AppError('PAYLOAD_TOO_LARGE', {
        message: `${file} exceeds the maximum job payload size of 256 KiB`,
        hint: 'Store the data elsewhere and pass its URL in the payload.',
      });
    return await readFile(file, 'utf8');
  } catch (cause) {
    if (cause instanceof AppError) throw cause;
    throw new AppError('INVALID_INPUT', { message: `cannot read ${file}`, cause });
  }
};

// Options that say what a job is, of "job enqueue" and of "schedule set" alike.

export type JobOptions = {
  readonly payload?: string;
  readonly secret?: readonly string[];
  readonly queue?: string;
  readonly priority?: string;
  readonly replica?: string;
  readonly attempts?: string;
  readonly timeout?: string;
};
type JobInput = z.input<typeof EnqueueJobSchema>;

/** Adds them. */
export const withJobOptions = (command: Command): Command =>
  command
    .option('--payload <json>', 'job payload: a JSON object, @FILE, or "-" for standard input')
    .option(
      '--secret <fields...>',
      'additional payload fields to encrypt and hide from all users (passwords, headers and URLs are always treated as secret)',
    )
    .option('--queue <queue>', 'queue for the job (default: "default")')
    .option('--priority <n>', 'job priority, from 0 (highest) to 9 (lowest) (default: 5)')
    .option('--replica <member>', 'run the job only on this replica')
    .option(
      '--attempts <n>',
      'maximum number of attempts, including the first (default: depends on the job kind, usually 25)',
    )
    .option('--timeout <duration>', 'time limit for each attempt, such as 30s or 10m');

/** The part of a job that they say. Throws INVALID_INPUT, PAYLOAD_TOO_LARGE. */
export const jobOf = async (session: Session, kind: string, options: JobOptions): Promise<JobInput> => {
  const { payload, secret, queue, priority, replica, attempts, timeout } = options;
  return {
    kind,
    ...(payload === undefined ? {} : { payload: (await readPayload(session, payload)) as JobInput['payload'] }),
    ...(secret === undefined ? {} : { secrets: secret.flatMap((fields) => fields.split(',')) }),
    ...(queue === undefined ? {} : { queue }),
    ...(priority === undefined ? {} : { priority: wholeNumber('--priority', priority) }),
    ...(replica === undefined ? {} : { replica }),
    ...(attempts === undefined ? {} : { retry: { attempts: wholeNumber('--attempts', attempts) } }),
    ...(timeout === undefined ? {} : { timeout }),
  };
};

// Many jobs from a file: a thousand a call, a repeat with the same key takes none in twice.

/** Jobs of one call as bytes of text; what stands around them needs room, too. */
const CALL_BYTES = JOB_BULK_BODY_MAX_BYTES / 2;
const TELL_EVERY_MS = 1_000;
/** While the cluster takes in as much as it can. */
const BUSY_PAUSE_MS = 1_000;
const BUSY_TRIES = 60;

/** Enqueues every line. With JSON one line per call; else how many there were. Throws what is wrong with a line; those before it are taken in. */
const enqueueFile = async (
  session: Session,
  { file, idempotencyKey }: { readonly file: string; readonly idempotencyKey: string | null },
): Promise<void> => {
  const { terminal, isJson, signal } = session;
  const client = await session.connect();
  const done = { jobs: 0, known: 0, calls: 0 };
  let toldAt = performance.now();
  try {
    for await (const jobs of callsOf(linesOf(file, signal))) {
      done.calls += 1;
      const answer = await enqueueSome(session, {
        client,
        jobs,
        key: idempotencyKey === null ? null : `${idempotencyKey}.${done.calls}`,
      });
      done.jobs += answer.jobs.length;
      done.known += answer.jobs.filter(({ isNew }) => !isNew).length;
      if (isJson) terminal.out(session.serialize(answer));
      else if (performance.now() - toldAt > TELL_EVERY_MS) {
        toldAt = performance.now();
        terminal.err(`${count(done.jobs, 'job')} enqueued so far\n`);
      }
    }
  } catch (thrown) {
    if (!isJson && done.jobs > 0) terminal.err(`enqueued ${count(done.jobs, 'job')} before this error:\n`);
    throw thrown;
  }
  if (done.calls === 0)
    throw new AppError('INVALID_INPUT', { message: `no jobs found in ${file === '-' ? 'standard input' : file}` });
  if (!isJson)
    terminal.out(
      `enqueued ${count(done.jobs - done.known, 'job')}${done.known === 0 ? '' : `; skipped ${count(done.known, 'duplicate')}`}\n`,
    );
};

const linesOf = async function* (
  file: string,
  signal: AbortSignal,
): AsyncGenerator<JobInput & { readonly bytes: number }> {
  const input = file === '-' ? process.stdin : createReadStream(file, { signal });
  let number = 0;
  try {
    for await (const line of createInterface({ input, crlfDelay: Number.POSITIVE_INFINITY, signal })) {
      number += 1;
      if (line.trim() !== '') yield { ...jobOfLine(line, `line ${number}`), bytes: Buffer.byteLength(line) };
    }
  } catch (cause) {
    if (isAppError(cause) || signal.aborted) throw cause;
    throw new AppError('INVALID_INPUT', { message: `cannot read ${file}`, cause });
  }
};

const jobOfLine = (line: string, where: string): JobInput => {
  let value: unknown;
  try {
    value = JSON.parse(line);
  } catch (cause) {
    throw new AppError('INVALID_INPUT', {
      message: `${where} is not valid JSON`,
      cause,
      hint: 'Each line must be one JSON object, such as {"kind": "http.request", "payload": {…}}.',
    });
  }
  return checkInput(EnqueueJobSchema.strict(), value as JobInput, where);
};

const callsOf = async function* (
  lines: AsyncIterable<JobInput & { readonly bytes: number }>,
): AsyncGenerator<JobInput[]> {
  let jobs: JobInput[] = [];
  let bytes = 0;
  for await (const { bytes: own, ...job } of lines) {
    if (jobs.length === JOB_BULK_MAX || (jobs.length > 0 && bytes + own > CALL_BYTES)) {
      yield jobs;
      jobs = [];
      bytes = 0;
    }
    jobs.push(job);
    bytes += own;
  }
  if (jobs.length > 0) yield jobs;
};

type Call = { readonly client: QuorateClient; readonly jobs: readonly JobInput[]; readonly key: string | null };

/** Waits where the cluster asks for it: the call with the same key happens once. */
const enqueueSome = async (
  { signal }: Session,
  { client, jobs, key }: Call,
): Promise<z.output<typeof EnqueuedJobsSchema>> => {
  for (let tries = 1; ; tries += 1) {
    try {
      const context = key === null ? {} : { idempotencyKey: key };
      return await client.ask(EnqueuedJobsSchema, (api, at) =>
        api.jobs.enqueueMany.mutate({ jobs: [...jobs] }, { ...at, context: { ...at.context, ...context } }),
      );
    } catch (thrown) {
      const { code } = toAppError(thrown);
      if ((code !== 'TOO_MANY_UPDATES' && code !== 'RATE_LIMITED') || tries === BUSY_TRIES) throw thrown;
      await sleep(BUSY_PAUSE_MS, undefined, { signal });
    }
  }
};

type EnqueueOptions = JobOptions & {
  readonly delay?: string;
  readonly runAt?: string;
  readonly after?: readonly string[];
  readonly uniqueKey?: string;
  readonly idempotencyKey?: string;
  readonly wait?: boolean;
  readonly file?: string;
};

export const jobEnqueueCommand: AddCommand = (run) =>
  withJobOptions(
    verb(
      'enqueue',
      'Enqueue a job, or all jobs in a file. Returns when a majority of replicas has stored the jobs. Requires the operator role.',
    ),
  )
    .argument('[kind]', 'job kind: http.request, command.run, or a custom kind handled by your own workers')
    .option('--delay <duration>', 'delay before the job can start, such as 30s or 2h')
    .option('--run-at <time>', 'earliest start time of the job, such as 2026-01-02T03:04:05Z')
    .option(
      '--after <ids...>',
      'jobs that must succeed before this job starts; this job is canceled if any of them fails',
    )
    .option(
      '--unique-key <key>',
      'deduplication key; if an unfinished job of the same kind has this key, that job is returned instead',
    )
    .option(
      '--idempotency-key <key>',
      'key that makes retries safe; repeating the command with the same key within 24 hours returns the original result',
    )
    .option('--wait', 'wait for the job to finish, and exit with the same status as "quorate job wait"')
    .option(
      '--file <file>',
      'enqueue jobs from a JSON Lines file in the format of POST /v1/jobs, or "-" for standard input',
    )
    .addHelpText(
      'after',
      `
Examples:
  quorate job enqueue http.request --payload '{"url": "https://example.net/hook", "body": {"build": 7}}'
  quorate job enqueue command.run --payload @backup.json --delay 10m --replica quorate-1
  quorate job enqueue report.make --unique-key daily --wait --timeout 10m
  id=$(quorate job enqueue http.request --payload @hook.json --json | jq -r .job.id)
  quorate job enqueue --file jobs.jsonl --idempotency-key import-7`,
    )
    .action(run((session, options: EnqueueOptions, [kind]) => enqueue(session, options, kind)));

const enqueue = async (session: Session, options: EnqueueOptions, kind: string | undefined): Promise<void> => {
  if (options.file !== undefined)
    return enqueueFile(session, { file: options.file, idempotencyKey: onlyFile(options, kind) });
  if (kind === undefined)
    throw new AppError('INVALID_INPUT', {
      message: 'the job kind is required',
      hint: 'Specify a kind, as in "quorate job enqueue http.request", or use --file.',
    });
  const { delay, runAt, after, uniqueKey, idempotencyKey } = options;
  const job = checkInput(EnqueueJobSchema, {
    ...(await jobOf(session, kind, options)),
    ...(delay === undefined ? {} : { delay }),
    ...(runAt === undefined ? {} : { runAt: utcOf(runAt) }),
    ...(after === undefined ? {} : { after: after.flatMap((ids) => ids.split(',')) }),
    ...(uniqueKey === undefined ? {} : { uniqueKey }),
  });
  const client = await session.connect();
  const context = idempotencyKey === undefined ? {} : { idempotencyKey };
  const enqueued = await client.ask(EnqueuedSchema, (api, at) =>
    api.jobs.enqueue.mutate(job, { ...at, context: { ...at.context, ...context } }),
  );
  if (options.wait !== true) return show(session, enqueued, () => enqueuedView(enqueued, session.terminal.now()));
  if (!session.isJson) session.terminal.err(enqueuedView(enqueued, session.terminal.now()));
  return awaitJobs(session, { client, ids: [enqueued.job.id], timeoutMs: null });
};

/** The key, where nothing else says what a file says for each job. */
const onlyFile = ({ file: _, idempotencyKey, ...rest }: EnqueueOptions, kind: string | undefined): string | null => {
  const [other] = kind === undefined ? Object.keys(rest) : ['kind'];
  if (other === undefined) return idempotencyKey ?? null;
  throw new AppError('INVALID_INPUT', {
    message: `${JSON.stringify(other)} cannot be combined with --file, because the file defines all job settings`,
  });
};

/** With another offset than Z, too; what is no such time is left as it is, for the schema to refuse. */
const utcOf = (text: string): string =>
  /^\d{4}-\d{2}-\d{2}T/.test(text) && !Number.isNaN(Date.parse(text)) ? new Date(text).toISOString() : text;
