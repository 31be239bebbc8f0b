/** Renders and publishes the report of the job benchmark. The fleet benchmark uses some of these functions too. */
import { execFileSync } from 'node:child_process';
import { mkdirSync, rmSync, writeFileSync } from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import type { ResultRow } from '../bench/benchmark';
import { childEnv } from '../harness/paths';
import { benchJobsDir, redisProgram } from './paths';

/** Prints a progress line to standard error. */
export const log = (text: string): void => void process.stderr.write(`${text}\n`);

/** Describes the time, the host and the versions of Node.js, etcd, Redis and the given software. */
export const describeHost = (at: Date, otherVersions: readonly string[]): string => {
  const versions = [
    `Node ${process.versions.node}`,
    `etcd ${readVersion('etcd', /etcd Version: (\S+)/)}`,
    `Redis ${readVersion(redisProgram(), /v=(\S+)/)}`,
    ...otherVersions,
  ];
  const cpus = `${os.cpus().length} × \`${os.cpus()[0]?.model ?? 'unknown CPU'}\``;
  const memory = `${Math.round(os.totalmem() / 2 ** 30)} GiB`;
  return [
    `Measured ${at.toISOString().slice(0, 16).replace('T', ' ')} UTC on ${cpus}, ${memory},`,
    `${os.type()} ${os.release()}, load average ${os.loadavg()[0]?.toFixed(1)} at the end.`,
    `${versions.join(', ')}.`,
  ].join('\n');
};

/**
 * Runs a program with `--version`. Returns the version that `pattern` captures, "unknown" if nothing matches, or
 * "absent" if the program fails.
 */
export const readVersion = (program: string, pattern: RegExp): string => {
  try {
    const output = execFileSync(program, ['--version'], { encoding: 'utf8', env: childEnv(), stdio: 'pipe' });
    return pattern.exec(output)?.[1] ?? 'unknown';
  } catch {
    return 'absent';
  }
};

/** Returns the lines of a Markdown table of targets, or no lines if there are no rows. */
export const renderTargets = (rows: readonly ResultRow[]): readonly string[] => {
  if (rows.length === 0) return [];
  return [
    '| Benchmark | Result | Target | Status |',
    '|---|---|---|---|',
    ...rows.map(
      ({ label, measured, comparison, verdict }) => `| ${label} | ${measured} | ${comparison} | ${verdict} |`,
    ),
    '',
  ];
};

/** Prints the results, writes them to a file, and removes the data of the run. `out` is the file from `--out`. */
export const publishResults = (text: string, out: string | undefined): void => {
  const file = out ?? benchJobsDir('results.md');
  mkdirSync(path.dirname(file), { recursive: true });
  // A file that the user named may have other content.
  writeFileSync(file, `${text}\n`, { flag: out === undefined ? 'w' : 'a' });
  rmSync(benchJobsDir('data'), { recursive: true, force: true });
  process.stdout.write(`\n${text}\nwritten to ${path.relative(process.cwd(), file)}\n`);
};
