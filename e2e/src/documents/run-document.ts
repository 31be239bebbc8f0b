/** Runs the examples of the documentation against a lab cluster, so that the `lab` drill can check that they work. */
import { copyFileSync, cpSync, mkdirSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { findCodeBlocks, readDocuments } from '../../../scripts/lib/documents.mjs';
import { apiTokenFile, readApiToken } from '../harness/administrator';
import type { Cluster } from '../harness/cluster';
import { childEnv, repoRoot } from '../harness/paths';
import { type CommandResult, runCommand } from '../harness/run-command';
import { labCommandDir } from '../lab/lab-command';
import { API_REFERENCE } from './commands';

/** The paths of the documents that contain a code block marked `sh run`. */
export const RUNNABLE_DOCUMENTS: readonly string[] = [...readDocuments()].flatMap(([file, text]) =>
  findCodeBlocks(text).some(({ note }) => note === 'run') ? [file] : [],
);

type RunOptions = {
  /** The backup names that replace the example names, newest first. */
  readonly snapshots?: readonly string[];
  /** Types a key in the lab's terminal, and resolves when it has had its effect. */
  readonly pressKey?: (key: string) => Promise<unknown>;
};

/**
 * Runs all `sh run` code blocks of a document in one shell. The commands are unchanged, except that example paths,
 * addresses and backup names are replaced with those of the cluster.
 *
 * Where the text says "Type `KEY` and Enter", the shell waits for `pressKey`.
 */
export const runDocument = async (
  cluster: Cluster,
  file: string,
  { snapshots = [], pressKey }: RunOptions = {},
): Promise<CommandResult> => {
  const replica = cluster.replica(0);
  const dir = path.join(cluster.dir, 'documents', path.basename(file, '.md'));
  const bin = path.join(dir, 'bin');
  mkdirSync(bin, { recursive: true });
  copyFileSync(path.join(replica.dataDir, 'ca/cluster-ca.crt'), path.join(dir, 'cluster-ca.crt'));
  cpSync(path.join(repoRoot(), 'examples'), path.join(dir, 'examples'), { recursive: true });
  copyFileSync(apiTokenFile(replica), path.join(dir, 'api-token'));
  writeFileSync(path.join(bin, 'sudo'), '#!/bin/sh\nexec "$@"\n', { mode: 0o755 });
  // ssh cannot ask about host keys here, and it ignores HOME when it looks for the user's files.
  const sshOptions = `-F none -o BatchMode=yes -o StrictHostKeyChecking=accept-new -o 'UserKnownHostsFile=${dir}/known_hosts'`;
  writeFileSync(path.join(bin, 'ssh'), `#!/bin/sh\nexec /usr/bin/ssh ${sshOptions} "$@"\n`, { mode: 0o755 });
  const substituteExampleValues = (text: string): string =>
    text
      .replaceAll(/(?:\$PWD\/)?\.quorate\/lab/g, cluster.dir)
      .replaceAll('127.0.0.11', replica.address.host)
      .replaceAll('quorate-20260606T031500Z.db', snapshots[0] ?? '')
      .replaceAll('quorate-20260607T031500Z.db', snapshots[1] ?? '')
      .replaceAll(/https:\/\/10\.0\.0\.1(\d):8080/g, (_, index: string) => cluster.replica(Number(index)).publicUrl);
  const document = readDocuments().get(file) ?? '';
  const keys = document.split('\n').flatMap((text, index) => {
    const key = /^Type `(\w)` and Enter/.exec(text)?.[1];
    const line = index + 1;
    return key ? { line, text: `echo 'KEY ${key} ${line}'; until [ -e key-${line} ]; do sleep 0.2; done` } : [];
  });
  const blocks = [...findCodeBlocks(document).filter(({ note }) => note === 'run'), ...keys].toSorted(
    (a, b) => a.line - b.line,
  );
  const onStdout = (text: string): void => {
    const [, key, line] = /^KEY (\w) (\d+)$/m.exec(text) ?? [];
    if (key !== undefined) void pressKey?.(key).finally(() => writeFileSync(path.join(dir, `key-${line}`), ''));
  };
  const script = path.join(dir, 'script');
  writeFileSync(
    script,
    [
      'set -euo pipefail',
      ...blocks.map(({ line, text }) => `echo '--- ${file}:${line}' >&2\n${substituteExampleValues(text)}`),
    ].join('\n'),
  );
  const env = childEnv({
    PATH: [bin, labCommandDir(cluster), childEnv()['PATH'] ?? ''].join(path.delimiter),
    HOME: dir,
    QUORATE_CONFIG: replica.configFile,
    QUORATE_TOKEN: readApiToken(replica),
  });
  return runCommand(['env', '-C', dir, 'bash', script], { env, onStdout, timeoutMs: 400_000 });
};

/** Replaces each "…" in an example with a value that is well formed but is not a valid credential. */
const fillPlaceholders = (example: string): string =>
  example.replaceAll('sha256:…', `sha256:${'0'.repeat(64)}`).replaceAll('…', 'somethingofnobody');

/**
 * Runs each curl example of the API reference, and returns the responses. For a streaming endpoint, `body` contains
 * only the first two seconds of output.
 */
export const sendApiExamples = async (
  cluster: Cluster,
): Promise<readonly { readonly example: string; readonly status: number; readonly body: string }[]> => {
  const replica = cluster.replica(0);
  const env = childEnv({ QUORATE_TOKEN: readApiToken(replica) });
  const responses = [];
  for (const { text } of findCodeBlocks(readDocuments('docs').get(API_REFERENCE) ?? '').filter(
    ({ language }) => language === 'sh',
  )) {
    const example = text.trim();
    // Point the addresses of other hosts at a closed port.
    const localExample = fillPlaceholders(example)
      .replaceAll('https://10.0.0.10:8080', replica.publicUrl)
      .replaceAll(/10\.0\.0\.1\d:\d+/g, '127.0.0.1:1');
    const command = `${localExample} --silent --max-time ${example.includes(' -N ') ? 2 : 40} --write-out '%{stderr}%{http_code}'`;
    const { stdout, stderr } = await runCommand(['env', '-C', path.join(replica.dataDir, 'ca'), 'sh', '-c', command], {
      env,
    });
    responses.push({ example, status: Number(stderr), body: stdout });
  }
  return responses;
};
