import { createReadStream, createWriteStream } from 'node:fs';
import { rename, rm } from 'node:fs/promises';
import { Readable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import {
  ListAuditInputSchema,
  ListAuditOutputSchema,
  type VerifyAuditOutput,
  VerifyAuditOutputSchema,
} from '@quorate/core/api/audit';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { describeIssue } from '@quorate/core/text/validation';
import { Command, Option } from 'commander';
import { createLinesCheck, refuseBroken } from '../audit-lines';
import type { Session } from '../session';
import { auditView, verifiedView } from '../view/audit';
import { type AddCommand, noun, show, verb } from './command';
import { type ListOptions, showPages, withPaging } from './paging';

const auditExportCommand: AddCommand = (run) =>
  verb('export', 'Export the audit log as JSON Lines, oldest entry first, and verify its hash chain.', [
    'quorate audit export --to audit.ndjson',
    'quorate audit export --to - | gzip > audit.ndjson.gz',
  ])
    .requiredOption('--to <file>', 'output file (mode 0600), or "-" for standard output')
    .action(
      run(async (session, { to }: { readonly to: string }) => {
        const chunks = (await session.connect()).exportAudit();
        if (to === '-') {
          const check = createLinesCheck();
          for await (const chunk of chunks) {
            check.add(chunk);
            session.terminal.out(new TextDecoder().decode(chunk));
          }
          return refuseBroken(check.report(), 'the exported audit log');
        }
        const report = await save(chunks, to, session.signal);
        refuseBroken(report, `the audit log in ${to}`);
        show(session, { file: to, ...report }, () => `Wrote ${to}.\n${verifiedView(report)}`);
      }),
    );

/** Takes its place only when it is whole. */
const save = async (chunks: AsyncIterable<Buffer>, to: string, signal: AbortSignal): Promise<VerifyAuditOutput> => {
  const part = `${to}.part`;
  const check = createLinesCheck();
  const checked = async function* () {
    for await (const chunk of chunks) {
      check.add(chunk);
      yield chunk;
    }
  };
  try {
    await pipeline(Readable.from(checked(), { objectMode: false }), createWriteStream(part, { mode: 0o600 }), {
      signal,
    });
    await rename(part, to);
  } catch (cause) {
    await rm(part, { force: true });
    if (isAppError(cause) || signal.aborted) throw cause;
    throw new AppError('INVALID_INPUT', { message: `cannot write ${to}`, cause });
  }
  return check.report();
};

type AuditOptions = ListOptions &
  Readonly<Partial<Record<'actor' | 'action' | 'target' | 'result' | 'text' | 'since' | 'until', string>>>;

const auditListCommand: AddCommand = (run) =>
  withPaging(verb('list', 'List audit log entries, newest first. Requires the operator role.'))
    .option('--actor <name>', 'filter by the user or API token that performed the action')
    .option('--action <prefix>', 'filter by action prefix, such as joinTokens or cluster.removeMember')
    .option('--target <id>', 'filter by the ID of the affected resource')
    .addOption(new Option('--result <result>', 'filter by result').choices(['done', 'refused', 'failed', 'unknown']))
    .option('--text <text>', 'show only entries that contain this text')
    .option('--since <time>', 'show only entries at or after this time, such as 2026-01-02T03:04:05Z')
    .option('--until <time>', 'show only entries up to this time, such as 2026-01-02T03:04:05Z')
    .addHelpText(
      'after',
      `
Examples:
  quorate audit list --actor ada --since 2026-01-02T00:00:00Z
  quorate audit list --action cluster.removeMember --json | jq '.entries[].target'`,
    )
    .action(
      run(async (session, { limit, cursor, all, watch, ...filter }: AuditOptions) => {
        const client = await session.connect();
        return showPages(
          session,
          { limit, cursor, all, watch },
          {
            read: (page) =>
              client.ask(ListAuditOutputSchema, (api, at) =>
                api.audit.list.query(parseInput({ ...filter, ...page }), at),
              ),
            join: (before, next) => ({
              ...next,
              entries: [...before.entries, ...next.entries],
              searched: before.searched + next.searched,
            }),
            view: auditView,
          },
        );
      }),
    );

/** Names the option that is wrong. */
const parseInput = (given: object) => {
  const input = ListAuditInputSchema.safeParse(given);
  if (input.success) return input.data;
  const [issue] = input.error.issues;
  throw new AppError('INVALID_INPUT', {
    message: describeIssue(`--${issue?.path.join('.') ?? 'limit'}`, issue?.message),
  });
};

const auditVerifyCommand: AddCommand = (run) =>
  new Command('verify')
    .description("Verify the audit log's hash chain to detect modified, deleted or inserted entries.")
    .option('--file <file>', 'verify an exported file instead, without connecting to a cluster')
    .addHelpText(
      'after',
      `
Also compare the hashes with an earlier export. An attacker who can rewrite the entire log can build a new valid chain,
but that chain cannot contain the last hash of your export.

Examples:
  quorate audit verify
  quorate audit verify --file audit.ndjson`,
    )
    .action(
      run(async (session, { file }: { readonly file?: string }) => {
        const report = file === undefined ? await verifyLive(session) : await verifyFile(file, session.signal);
        refuseBroken(report, file === undefined ? 'the audit log' : `the audit log in ${file}`);
        show(session, report, () => verifiedView(report));
      }),
    );

const verifyLive = async (session: Session): Promise<VerifyAuditOutput> =>
  (await session.connect()).ask(VerifyAuditOutputSchema, (api, at) => api.audit.verify.mutate(undefined, at));

const verifyFile = async (file: string, signal: AbortSignal): Promise<VerifyAuditOutput> => {
  const check = createLinesCheck();
  try {
    for await (const chunk of createReadStream(file, { signal })) check.add(chunk as Buffer);
  } catch (cause) {
    if (isAppError(cause) || signal.aborted) throw cause;
    throw new AppError('INVALID_INPUT', { message: `cannot read ${file}`, cause });
  }
  return check.report();
};

/** `quorate audit …`. */
export const auditCommand = noun('audit', 'List, export and verify the tamper-evident audit log.', [
  auditListCommand,
  auditVerifyCommand,
  auditExportCommand,
]);
