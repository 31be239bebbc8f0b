/** The page docs/troubleshooting/README.md: what somebody sees, its cause, the command that helps. Findings and bad days come from their own tables. */
import { buildCondition } from '@quorate/core/health/catalogue';
import { CONDITION_CODES, type ConditionCode } from '@quorate/core/health/condition';
import { conditionDocuments } from '@quorate/core/health/documents';
import { exampleFacts } from '@quorate/core/health/example-facts';
import type { Topic } from '../badday/bad-day';

/** `read`: a document below docs/ and the chapter in it. */
type Symptom = { readonly seen: string; readonly cause: string; readonly help: string; readonly read: string };
type SymptomGroup = { readonly title: string; readonly symptoms: readonly Symptom[] };

const GROUPS: readonly SymptomGroup[] = [
  {
    title: 'Cluster',
    symptoms: [
      {
        seen: 'Nothing can be saved; the page says *No quorum*; programs get 503 `NO_QUORUM`',
        cause: 'half of the voters or more are down',
        help: 'Start them: `sudo systemctl start quorated` on each. Delete nothing, remove nobody. Only when they will never come back: `quorate recover plan`',
        read: 'troubleshooting/lost-quorum',
      },
      {
        seen: 'Writes wait for a second or two, then go on',
        cause: 'the leader was lost, and another one was elected',
        help: '`quorate cluster events` says when and who. If it happens again and again, look at disks and network',
        read: 'getting-started/requirements#timers',
      },
      {
        seen: 'One host is dead',
        cause: 'the others go on, and survive one failure less',
        help: 'Bring it back; or `quorate cluster member remove NAME`, then let another host join',
        read: 'guides/replace-a-replica',
      },
      {
        seen: 'Nothing can be saved, although all are up; `NO_SPACE`',
        cause: 'the database is full',
        help: '`quorate cluster defrag`',
        read: 'troubleshooting/full-or-corrupt-database#it-is-full',
      },
      {
        seen: 'After a power cut, or a move to another network',
        cause: 'replicas wait for each other',
        help: 'Start all, in any order. When `quorate cluster status` says that addresses have moved: `sudo quorated address set NAME=ADDRESS`',
        read: 'guides/change-ip-addresses',
      },
    ],
  },
  {
    title: 'A host',
    symptoms: [
      {
        seen: '`quorated` does not start, or is not started again',
        cause: 'something on this host has to be changed by a person: configuration, a port, another process on the same data',
        help: '`journalctl -p err -u quorated` names it, with the cure; `sudo quorated config check` finds all that is wrong in the configuration',
        read: 'getting-started/install#if-it-does-not-start',
      },
      {
        seen: '`quorate` says `DAEMON_UNREACHABLE` on a replica',
        cause: 'the daemon does not run, or you are not root',
        help: '`systemctl status quorated`, and the same command with `sudo`',
        read: 'guides/restart-a-replica#if-it-does-not-come-back',
      },
      {
        seen: 'A new host is refused, or hangs while it joins',
        cause: 'one of the checks: token, name, ports, clock, versions',
        help: 'The line that begins with `fail` has the fix. The same command again is always right',
        read: 'troubleshooting/failed-join',
      },
      {
        seen: 'A host that was away does not come back by itself',
        cause: 'its member was removed, the cluster went on as another generation, or its data are damaged',
        help: '`quorate cluster rejoin list` on another replica, then `quorate cluster rejoin approve NAME`',
        read: 'troubleshooting/lost-quorum#an-old-replica-comes-back',
      },
    ],
  },
  {
    title: 'People and programs',
    symptoms: [
      {
        seen: 'Nobody can sign in',
        cause: 'a lost password or authenticator; or no quorum, as signing in needs a write',
        help: '`quorate cluster status` as root on a replica; then `sudo quorated user reset-password NAME`',
        read: 'guides/authentication#somebody-cannot-sign-in',
      },
      {
        seen: 'The browser warns of the certificate',
        cause: 'it does not know the authority of this cluster',
        help: 'Compare with `sudo quorated ca fingerprint`; then import it, or give the page a certificate of your own',
        read: 'guides/tls-certificates',
      },
      {
        seen: 'The page does not open at all',
        cause: 'wrong port or `http` in place of `https`; a firewall; the replica is down',
        help: '`https://HOST:8080` of any other replica shows the same page',
        read: 'getting-started/requirements#ports',
      },
      {
        seen: 'A program gets 401 or 403',
        cause: 'its token has expired, was revoked, or lacks a role or a scope',
        help: '`quorate token list`, then `quorate token create --name NAME --role ROLE --to FILE`',
        read: 'guides/authentication#roles',
      },
    ],
  },
  {
    title: 'Work and data',
    symptoms: [
      {
        seen: 'A job does not run',
        cause: 'its queue is paused, no worker takes its kind, or the cluster is a copy that does nothing outwards',
        help: '`quorate job show ID`, `quorate queue list`, `quorate worker list`',
        read: 'guides/jobs#if-a-job-does-not-run',
      },
      {
        seen: 'Something was deleted by mistake',
        cause: 'a person or a program did it: `quorate audit list` says who',
        help: '`quorate backup restore-records SNAPSHOT --path PATH` puts that alone back',
        read: 'guides/browse-backups',
      },
      {
        seen: 'Everything is wrong since yesterday',
        cause: 'a bad import, a program gone wild',
        help: '`quorate restore plan SNAPSHOT`, then `quorate restore apply SNAPSHOT`; it can be undone',
        read: 'guides/restore-a-cluster',
      },
      {
        seen: 'All hosts are lost, with their disks',
        cause: 'what is left is a snapshot in another place, and the recovery kit',
        help: '`sudo quorated restore --from SNAPSHOT --kit KIT --take-over` on a new one',
        read: 'guides/disaster-recovery',
      },
    ],
  },
];

const cell = (text: string): string => text.replaceAll('|', '\\|').replaceAll('<', '&lt;').replaceAll('\n', ' ');
const row = (cells: readonly string[]): string => `| ${cells.map(cell).join(' | ')} |`;
/** What is typed stands in quotes in the texts of the product. */
const withCommands = (text: string): string =>
  text.replaceAll(/"((?:quorated?|journalctl|systemctl|timedatectl|chronyc|dmesg|date|ip address)\b[^"]*)"/g, '`$1`');

/** `titleOf`: the heading of a document. */
export const renderSymptoms = (topics: readonly Topic[], titleOf: (document: string) => string): string => {
  const link = (read: string): string => {
    const [document = '', chapter] = read.split('#');
    return `[${titleOf(document)}](../${document}.md${chapter === undefined ? '' : `#${chapter}`})`;
  };
  const groups = GROUPS.flatMap(({ title, symptoms }) => [
    `## ${title}`,
    ['| You see | Because | Do | |', '|---|---|---|---|', ...symptoms.map(({ seen, cause, help, read }) => row([seen, cause, help, link(read)]))].join('\n'),
  ]);
  const finding = (code: ConditionCode): string => {
    const { severity, title, why, remedy } = buildCondition(code, exampleFacts[code]);
    return row([`\`${code}\`, ${severity}: ${title}`, withCommands(why), withCommands(remedy), link(conditionDocuments[code])]);
  };
  const days = topics.flatMap(({ rows }) => rows.filter(({ by }) => by !== 'nobody'));
  return `${[
    INTRODUCTION,
    ...groups,
    '## Findings',
    'What the page and `quorate cluster status` list as wrong, with names as examples. Several are about the replica that answers: ask each one.',
    ['| Finding | Why it matters | Do | |', '|---|---|---|---|', ...CONDITION_CODES.map(finding)].join('\n'),
    '## After a bad day',
    'All else that ordinary misfortunes do [heals by itself](../concepts/failure-scenarios.md). Here a person has to decide:',
    ['| What happened | Do |', '|---|---|', ...days.map(({ injected, by }) => row([injected, withCommands(by)]))].join('\n'),
    '## An error with a code',
    'Each is listed with its cure under [errors](../reference/errors.md).',
  ].join('\n\n')}\n`;
};

const INTRODUCTION = `# Troubleshooting

<!-- Generated from e2e/src/documents/symptoms.ts, packages/core/src/health and e2e/src/badday/days by the test e2e/src/documents/symptoms.test.ts.
     Do not edit: change them and run it with UPDATE_DOCS=1. -->

Find what you see; read what it means; type what stands there. Nothing here deletes data without asking first.`;
