/**
 * Runs one step of `documents.e2e.ts` in a pseudo-terminal on a test host, as a user would. It replaces the
 * example values in documented commands with real values, and answers interactive prompts.
 */
import { writeFileSync } from 'node:fs';
import path from 'node:path';
import { stripVTControlCharacters } from 'node:util';
import { runCommand } from '../harness/run-command';
import type { SystemdHost } from '../harness/systemd-hosts';
import type { Step } from './commands';

const STEP_TIMEOUT_SECONDS = 120;
const CTRL_C = '\x03';
const PASSWORD = 'seven geese cross the moor';

/**
 * The example values in the documentation, and their replacements: shell variables that earlier steps saved with
 * `keep`, or local stand-ins for external services.
 */
const SUBSTITUTIONS: readonly (readonly [RegExp, string])[] = [
  [/qri_…/g, '$INVITATION'],
  [/'qrt_join_…'/g, '$JOIN_TOKEN'],
  [/sha256:(?:…|[0-9a-f]{64})/g, '$PIN'],
  [/quorate-20260606T031500Z\.db|\bNAME\b|\bFILE\b/g, '$SNAPSHOT'],
  [/"[0-9a-f]{16}"/g, `"'$ID'"`],
  [/\b[0-9a-f]{16}\b|(?<= )ID$/g, '$ID'],
  [/n1-g2/g, '$WORD'],
  [/https:\/\/example\.net/g, 'http://10.0.0.13:8000'],
  [/https:\/\/s3\.\S+/g, 'http://127.0.0.1:9000'],
  [/AKIA…/g, 'S3RVER'],
];

/** The prompts, which are matched against the last line of the output, and their responses. */
const PROMPT_RESPONSES: readonly (readonly [RegExp, string])[] = [
  [/^Type "(\S+)" to .*: $/, '$1'],
  [/^User: $/, 'ada'],
  [/^(?:Pass(?:word|phrase) .*|Retype pass(?:word|phrase)): $/, PASSWORD],
  [/^S3 secret access key: $/, 'S3RVER'],
];

/**
 * The start of every step's script. All hosts work in one shared directory, so files never need to be copied between
 * hosts.
 *
 * The script defines these helpers:
 * - `keep NAME VALUE` saves a variable for later steps.
 * - `soon COMMAND` retries a command until it succeeds.
 * - `voters N` waits until the cluster consists of N ready voters.
 * - `member NAME`, `invite` and `snapshot` save a member ID, a new join token and the name of a new backup.
 * - `wipe` stops the daemon and deletes its data and configuration.
 */
const PRELUDE = `set -euo pipefail
cd "$(dirname "$0")"
export NO_COLOR=1 SYSTEMD_PAGER=
PASSWORD='${PASSWORD}'
touch kept; . ./kept
keep() { [ -n "$2" ]; printf '%s=%q\\n' "$1" "$2" >> kept; . ./kept; }
soon() { until eval "$1" > /dev/null 2>&1; do sleep 1; done; }
voters() { soon "quorate cluster member list --json | jq -e '(.members | length) == $1 and all(.members[]; .role == \\"voter\\" and .phase == \\"ready\\")'"; }
member() { keep ID "$(quorate cluster member list --json | jq -r --arg name "$1" '.members[] | select(.name == $name) | .id')"; }
invite() {
  quorate host add --count 9 --json > minted.json
  keep INVITATION "$(jq -r .invitation minted.json)"; keep JOIN_TOKEN "$(jq -r .plaintext minted.json)"; keep PIN "$(jq -r .caFingerprint minted.json)"
}
snapshot() { keep SNAPSHOT "$(quorate cluster backup create --replica quorate-0 --wait --json | jq -r 'first(.. | .result?.name // empty)')"; }
wipe() { systemctl stop quorated; rm -rf /var/lib/quorate; : > /etc/quorate/quorate.yaml; }
`;

type StepEnvironment = {
  readonly hosts: readonly SystemdHost[];
  /** The local directory that is mounted at /shared on every host. */
  readonly shared: string;
};

/**
 * Runs a step's script, which consists of `step.before`, the documented commands and `step.after`.
 *
 * @returns Null if the step behaved as expected. Otherwise, a description of the failure with the end of the output.
 */
export const runStep = async (
  { hosts, shared }: StepEnvironment,
  step: Step,
  commands: readonly string[],
): Promise<string | null> => {
  const substituted = commands.map((command) =>
    SUBSTITUTIONS.reduce((text, [example, replacement]) => text.replaceAll(example, () => replacement), command),
  );
  writeFileSync(path.join(shared, 'step'), [PRELUDE, step.before ?? '', ...substituted, step.after ?? ''].join('\n'));
  let output = '';
  let isInterrupted = false;
  const respondToOutput = (chunk: string): string | null => {
    const text = stripVTControlCharacters(chunk);
    output += text;
    if (step.outcome === 'interrupted' && !isInterrupted && step.expectedOutput?.test(output)) {
      isInterrupted = true;
      return CTRL_C;
    }
    const line = output.split(/[\r\n]/).at(-1) ?? '';
    const match = text === '' ? undefined : PROMPT_RESPONSES.find(([prompt]) => prompt.test(line));
    return match === undefined ? null : `${line.replace(...match)}\r`;
  };
  const terminalCommand = (dir: string) =>
    `timeout ${STEP_TIMEOUT_SECONDS} script -qec 'stty cols 200; exec bash "${dir}/step"' /dev/null`;
  const options = { respondToOutput, timeoutMs: 2 * STEP_TIMEOUT_SECONDS * 1_000 };
  const result =
    step.host === 'checkout'
      ? await runCommand(['sh', '-c', terminalCommand(shared)], { env: process.env, ...options })
      : await hosts[step.host]?.run(terminalCommand('/shared'), options);
  const problem = checkResult(step, result?.code ?? null, output);
  return problem === null ? null : `${problem}\n${output.slice(-1_500)}${result?.stderr ?? ''}`;
};

/** The exit status of timeout(1) when the command times out. */
const TIMED_OUT = 124;

/** Returns why the step failed, or null if its exit status and output are as expected. */
const checkResult = ({ outcome, expectedOutput }: Step, code: number | null, output: string): string | null => {
  if (code === null || code === TIMED_OUT) return `the step did not finish within ${STEP_TIMEOUT_SECONDS} s`;
  if (outcome !== 'interrupted' && (code !== 0) !== (outcome === 'refused'))
    return `the step exited with status ${code}`;
  return expectedOutput === undefined || expectedOutput.test(output)
    ? null
    : `the output does not match ${expectedOutput}`;
};
