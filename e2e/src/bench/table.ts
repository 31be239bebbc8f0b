import { execFileSync } from 'node:child_process';
import os from 'node:os';
import type { ResultRow } from './benchmark';
import type { Build } from './builds';

/** Renders the results of `npm run bench` as a Markdown table, preceded by a description of the host and versions. */
export const renderResultsTable = (
  rows: readonly ResultRow[],
  options: { readonly rounds: number; readonly at: Date; readonly builds: readonly Build[] },
): string =>
  [
    `Measured ${options.at.toISOString().slice(0, 10)}, ${options.rounds} rounds, ${os.cpus().length} × ${os.cpus()[0]?.model ?? 'unknown CPU'}, ` +
      `${Math.round(os.totalmem() / 2 ** 30)} GiB, ${os.type()} ${os.release()}, Node ${process.versions.node}, ${options.builds.map((build) => `etcd ${readEtcdVersion(build)} of ${build.name}`).join(', ')}.`,
    '',
    '| Measurement | Result | Comparison | Status |',
    '|---|---|---|---|',
    ...rows.map((row) => `| ${row.label} | ${row.measured} | ${row.comparison} | ${row.verdict} |`),
    '',
  ].join('\n');

const readEtcdVersion = ({ binaries: programs }: Build): string => {
  try {
    return (
      /etcd Version: (\S+)/.exec(
        execFileSync('etcd', ['--version'], { encoding: 'utf8', env: programs.childEnv() }),
      )?.[1] ?? 'unknown'
    );
  } catch {
    return 'unknown';
  }
};
