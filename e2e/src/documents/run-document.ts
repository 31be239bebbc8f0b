/**
 * Runs what a document tells people to type: its blocks that begin with "```sh run", in one shell, as it stands there. The only changes are names that
 * each cluster has of its own.
 */
import { copyFileSync, mkdirSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { blocksOf, readDocuments } from '../../../scripts/lib/documents.mjs';
import { apiTokenFile, readApiToken } from '../harness/administrator';
import type { Cluster } from '../harness/cluster';
import { childEnv, executable } from '../harness/paths';
import { type CommandResult, runCommand } from '../harness/run-command';
import { commandDirOf } from '../lab/lab-command';
import { API_REFERENCE } from './commands';

/** Documents with something to run. */
export const RUNNABLE: readonly string[] = [...readDocuments()].flatMap(([file, text]) =>
  blocksOf(text).some(({ note }) => note === 'run') ? [file] : [],
);

/** `snapshots`: what stands for those that the documents name, the newest first. */
export const runDocument = async (
  cluster: Cluster,
  file: string,
  snapshots: readonly string[] = [],
): Promise<CommandResult> => {
  const home = cluster.replica(0);
  const dir = path.join(cluster.dir, 'documents', path.basename(file, '.md'));
  const bin = path.join(dir, 'bin');
  mkdirSync(bin, { recursive: true });
  copyFileSync(path.join(home.dataDir, 'ca/cluster-ca.crt'), path.join(dir, 'cluster-ca.crt'));
  copyFileSync(apiTokenFile(home), path.join(dir, 'api-token'));
  writeFileSync(path.join(bin, 'sudo'), '#!/bin/sh\nexec "$@"\n', { mode: 0o755 });
  writeFileSync(
    path.join(bin, 'quorated'),
    `#!/bin/sh\nexec '${process.execPath}' '${executable('quorated')}' "$@"\n`,
    { mode: 0o755 },
  );
  const here = (text: string): string =>
    text
      .replaceAll(/(?:\$PWD\/)?\.quorate\/lab/g, cluster.dir)
      .replaceAll('quorate-20260606T031500Z.db', snapshots[0] ?? '')
      .replaceAll('quorate-20260607T031500Z.db', snapshots[1] ?? '')
      .replaceAll(/https:\/\/10\.0\.0\.1(\d):8080/g, (_, index: string) => cluster.replica(Number(index)).publicUrl);
  const blocks = blocksOf(readDocuments().get(file) ?? '').filter(({ note }) => note === 'run');
  const script = path.join(dir, 'script');
  writeFileSync(
    script,
    ['set -euo pipefail', ...blocks.map(({ line, text }) => `echo '--- ${file}:${line}' >&2\n${here(text)}`)].join(
      '\n',
    ),
  );
  const env = childEnv({
    PATH: [bin, commandDirOf(cluster), childEnv()['PATH'] ?? ''].join(path.delimiter),
    HOME: dir,
    QUORATE_CONFIG: home.configFile,
    QUORATE_TOKEN: readApiToken(home),
  });
  return runCommand(['env', '-C', dir, 'bash', script], { env, timeoutMs: 200_000 });
};

/** What stands for "…" in an example has the right form, and opens nothing. */
const withoutGaps = (example: string): string =>
  example.replaceAll('sha256:…', `sha256:${'0'.repeat(64)}`).replaceAll('…', 'somethingofnobody');

/** Sends each example of the API's reference with curl. `body` is the beginning of a stream, or all of another answer. */
export const sendApiExamples = async (
  cluster: Cluster,
): Promise<readonly { readonly example: string; readonly status: number; readonly body: string }[]> => {
  const home = cluster.replica(0);
  const env = childEnv({ QUORATE_TOKEN: readApiToken(home) });
  const answers = [];
  for (const { text } of blocksOf(readDocuments('docs').get(API_REFERENCE) ?? '').filter(
    ({ language }) => language === 'sh',
  )) {
    const example = text.trim();
    // Other hosts are where nobody listens.
    const here = withoutGaps(example)
      .replaceAll('https://10.0.0.10:8080', home.publicUrl)
      .replaceAll(/10\.0\.0\.1\d:\d+/g, '127.0.0.1:1');
    const command = `${here} --silent --max-time ${example.includes(' -N ') ? 2 : 40} --write-out '%{stderr}%{http_code}'`;
    const { stdout, stderr } = await runCommand(['env', '-C', path.join(home.dataDir, 'ca'), 'sh', '-c', command], {
      env,
    });
    answers.push({ example, status: Number(stderr), body: stdout });
  }
  return answers;
};
