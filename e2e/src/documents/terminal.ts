/** Somebody at the terminal of a host: types what a document says, puts the names of this cluster for those of the examples, and answers what is asked. */
import { writeFileSync } from 'node:fs';
import path from 'node:path';
import { stripVTControlCharacters } from 'node:util';
import { runCommand } from '../harness/run-command';
import type { SystemdHost } from '../harness/systemd-hosts';
import type { Step } from './commands';

const STEP_SECONDS = 120;
const CTRL_C = '\x03';
const PASSWORD = 'seven geese cross the moor';

/** What each cluster has of its own, and what lies outside of it. Steps `keep` the variables. */
const NAMES: readonly (readonly [RegExp, string])[] = [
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

/** By the end of the screen. */
const ANSWERS: readonly (readonly [RegExp, string])[] = [
  [/^Type "(\S+)" to .*: $/, '$1'],
  [/^User: $/, 'ada'],
  [/^(?:Pass(?:word|phrase) .*|Retype pass(?:word|phrase)): $/, PASSWORD],
  [/^S3 secret access key: $/, 'S3RVER'],
  [/^.*\[Y\/n\] $/, 'y'],
];

/** All hosts work in one directory: whatever a person would copy from one to the next is there. */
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
  quorate cluster join-token create --max-uses 9 --json > minted.json
  keep INVITATION "$(jq -r .invitation minted.json)"; keep JOIN_TOKEN "$(jq -r .plaintext minted.json)"; keep PIN "$(jq -r .caFingerprint minted.json)"
}
snapshot() { keep SNAPSHOT "$(quorate backup create --replica quorate-0 --wait --json | jq -r 'first(.. | .result?.name // empty)')"; }
wipe() { systemctl stop quorated; rm -rf /var/lib/quorate; : > /etc/quorate/quorate.yaml; }
`;

type Scene = { readonly hosts: readonly SystemdHost[] /** /shared on each of them. */; readonly shared: string };

/** Resolves to what went wrong, with the end of the screen; null: all is as the step says. */
export const playStep = async (
  { hosts, shared }: Scene,
  step: Step,
  commands: readonly string[],
): Promise<string | null> => {
  const typed = commands.map((command) =>
    NAMES.reduce((text, [example, own]) => text.replaceAll(example, () => own), command),
  );
  writeFileSync(path.join(shared, 'step'), [PRELUDE, step.before ?? '', ...typed, step.after ?? ''].join('\n'));
  let screen = '';
  let isInterrupted = false;
  const answer = (shown: string): string | null => {
    const text = stripVTControlCharacters(shown);
    screen += text;
    if (step.ends === 'interrupted' && !isInterrupted && step.sees?.test(screen)) {
      isInterrupted = true;
      return CTRL_C;
    }
    const line = screen.split(/[\r\n]/).at(-1) ?? '';
    const found = text === '' ? undefined : ANSWERS.find(([question]) => question.test(line));
    return found === undefined ? null : `${line.replace(...found)}\r`;
  };
  const inTerminal = (dir: string) =>
    `timeout ${STEP_SECONDS} script -qec 'stty cols 200; exec bash "${dir}/step"' /dev/null`;
  const options = { answer, timeoutMs: 2 * STEP_SECONDS * 1_000 };
  const result =
    step.on === 'checkout'
      ? await runCommand(['sh', '-c', inTerminal(shared)], { env: process.env, ...options })
      : await hosts[step.on]?.run(inTerminal('/shared'), options);
  const problem = judge(step, result?.code ?? null, screen);
  return problem === null ? null : `${problem}\n${screen.slice(-1_500)}${result?.stderr ?? ''}`;
};

/** Of timeout(1). */
const TIMED_OUT = 124;

const judge = ({ ends, sees }: Step, code: number | null, screen: string): string | null => {
  if (code === null || code === TIMED_OUT) return `it did not end within ${STEP_SECONDS} s`;
  if (ends !== 'interrupted' && (code !== 0) !== (ends === 'refused')) return `it ended with status ${code}`;
  return sees === undefined || sees.test(screen) ? null : `it does not show ${sees}`;
};
