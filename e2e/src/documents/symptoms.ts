/**
 * Generates docs/troubleshooting/README.md from the symptoms in this file, the health check catalog and the failure
 * scenarios.
 */

import type { HealthCheckCode } from '@quorate/core/health/catalog';
import { buildHealthCheck, HEALTH_CHECK_CODES, HEALTH_CHECKS } from '@quorate/core/health/catalog';
import type { Topic } from '../failure-scenarios/scenario';
import { formatCommands } from '../failure-scenarios/table';

/**
 * An entry of the troubleshooting page. `guide` is the path of a page below docs/, without the extension and with an
 * optional anchor.
 */
type Symptom = { readonly symptom: string; readonly cause: string; readonly fix: string; readonly guide: string };
type SymptomGroup = { readonly title: string; readonly symptoms: readonly Symptom[] };

const GROUPS: readonly SymptomGroup[] = [
  {
    title: 'The cluster',
    symptoms: [
      {
        symptom: 'All writes fail with NO_QUORUM',
        cause: 'Half or more of the voters are down or unreachable, so the cluster has lost quorum.',
        fix: 'Run `sudo systemctl start quorated` on each stopped replica. Do not delete data or remove members. If the missing replicas are permanently lost, run `quorate cluster recover apply --dry-run`.',
        guide: 'troubleshooting/lost-quorum',
      },
      {
        symptom: 'Writes pause for one or two seconds',
        cause: 'The etcd leader failed, and the remaining voters elected a new leader.',
        fix: 'Run `quorate cluster events` to see the leader changes. If the leader changes often, check the disk and network latency of the replicas.',
        guide: 'guides/control-plane#timers',
      },
      {
        symptom: 'One replica is down',
        cause:
          'The host or its daemon has failed. The cluster keeps working while it has a quorum, but tolerates one less failure.',
        fix: 'Restart the replica. If the host is permanently lost, run `quorate cluster member remove NAME` and add a new replica.',
        guide: 'guides/replace-a-host#remove-a-host',
      },
      {
        symptom: 'All writes fail with NO_SPACE',
        cause: 'The etcd database has reached its size limit.',
        fix: 'Run `quorate cluster database --defrag` to compact and defragment the database.',
        guide: 'troubleshooting/full-or-corrupt-database#recover-from-a-full-database',
      },
      {
        symptom: 'The cluster does not resume after a power failure or a network change',
        cause: 'The replicas are waiting for each other, or their IP addresses have changed.',
        fix: 'Start all replicas, in any order. If `quorate status` reports changed addresses, run `sudo quorated address set NAME=ADDRESS`.',
        guide: 'guides/host-networking#change-the-ip-addresses-of-replicas',
      },
    ],
  },
  {
    title: 'Replicas',
    symptoms: [
      {
        symptom: 'The daemon does not start',
        cause:
          'The host has a problem that the daemon cannot fix, such as an invalid configuration, a port conflict or a locked data directory.',
        fix: 'Run `journalctl -p err -u quorated` to see the error and its fix. Run `sudo quorated config check` to list all configuration errors.',
        guide: 'getting-started/install#troubleshoot-startup',
      },
      {
        symptom: 'The CLI fails with DAEMON_UNREACHABLE on a replica',
        cause: 'The daemon is not running, or your user cannot access the admin socket.',
        fix: 'Check the daemon with `systemctl status quorated`. If the daemon is running, repeat the command with `sudo`.',
        guide: 'guides/control-plane#if-a-replica-does-not-become-ready',
      },
      {
        symptom: 'A new host cannot join the cluster',
        cause: 'A preflight check failed, for example the check of the token, name, ports, clock or versions.',
        fix: 'Find the output line that starts with `fail`, and apply the suggested fix. You can safely run the same join command again.',
        guide: 'troubleshooting/failed-join',
      },
      {
        symptom: 'A replica does not rejoin after an outage',
        cause:
          'The replica was removed, its data is corrupt, or the cluster was restored or recovered while the replica was offline.',
        fix: 'On another replica, run `quorate cluster member rejoin` and then `quorate cluster member rejoin --approve NAME`.',
        guide: 'troubleshooting/lost-quorum#rejoin-an-old-replica',
      },
    ],
  },
  {
    title: 'Sign-in and API access',
    symptoms: [
      {
        symptom: 'Users cannot sign in',
        cause:
          'The user has lost a password or an authenticator app, or the cluster has no quorum. Signing in requires a quorum.',
        fix: 'Run `sudo quorate status` on a replica to check the quorum. To reset a password, run `sudo quorated user reset-password NAME`.',
        guide: 'guides/authentication#troubleshoot-sign-in-problems',
      },
      {
        symptom: 'The browser shows a certificate warning',
        cause: 'The browser does not trust the certificate authority (CA) of the cluster.',
        fix: 'Compare the CA fingerprint with the output of `sudo quorated ca fingerprint`, and import the CA certificate. Alternatively, install a custom TLS certificate.',
        guide: 'guides/tls-certificates',
      },
      {
        symptom: 'The dashboard does not load',
        cause:
          'The URL has the wrong port or uses `http` instead of `https`, a firewall blocks the port, or the replica is down.',
        fix: 'Open `https://HOST:8080` on another replica. Every replica serves the same dashboard.',
        guide: 'getting-started/requirements#ports',
      },
      {
        symptom: 'An API request fails with status 401 or 403',
        cause: 'The API token has expired, was revoked, or lacks the required role or scope.',
        fix: 'Check the token with `quorate token list`. To create a new token, run `quorate token create --name NAME --role ROLE --to FILE`.',
        guide: 'guides/authentication#roles',
      },
    ],
  },
  {
    title: 'Jobs and data',
    symptoms: [
      {
        symptom: 'A job does not start',
        cause:
          'The queue is paused, no worker handles that kind of job, or jobs are suspended because the cluster was restored or cloned.',
        fix: 'Check the output of `quorate job show ID`, `quorate job queue list` and `quorate job worker list`.',
        guide: 'guides/jobs#troubleshooting',
      },
      {
        symptom: 'A user, schedule or other record was deleted by mistake',
        cause: 'A user or an API client deleted the record. `quorate cluster audit list` shows who made the change.',
        fix: 'Run `quorate cluster backup restore-records BACKUP --path PATH` to restore only that record from a cluster backup.',
        guide: 'guides/restore-a-cluster#restore-records',
      },
      {
        symptom: 'Much of the cluster state is wrong',
        cause: 'A faulty script or a bulk operation changed many records.',
        fix: 'Preview a restore with `quorate cluster restore apply --dry-run BACKUP`, and then run `quorate cluster restore apply BACKUP`. You can undo the restore.',
        guide: 'guides/restore-a-cluster',
      },
      {
        symptom: 'All replicas and their disks are lost',
        cause: 'No live copy of the cluster state remains. You need an off-site cluster backup and the recovery kit.',
        fix: 'On a new host, run `sudo quorated restore --from BACKUP --kit KIT --take-over`.',
        guide: 'guides/disaster-recovery',
      },
    ],
  },
];

/** Formats a plain-text message of the product as Markdown. Markdown does not decode entities inside code spans. */
const toMarkdown = (text: string): string =>
  formatCommands(text.replaceAll('\n', ' ')).replaceAll(/`[^`]*`|</g, (match) => (match === '<' ? '&lt;' : match));

const renderEntry = (heading: string, fields: Readonly<Record<string, string>>): string => {
  const items = Object.entries(fields).map(([label, text]) => `- **${label}:** ${text}`);
  return `### ${heading}\n\n${items.join('\n')}`;
};

/** Renders the troubleshooting page as Markdown. `getTitle` returns the title of the page at a path below docs/. */
export const renderSymptoms = (topics: readonly Topic[], getTitle: (document: string) => string): string => {
  const link = (guide: string): string => {
    const [document = '', anchor] = guide.split('#');
    return `[${getTitle(document)}](../${document}.md${anchor === undefined ? '' : `#${anchor}`})`;
  };
  const groups = GROUPS.flatMap(({ title, symptoms }) => [
    `## ${title}`,
    ...symptoms.map(({ symptom, cause, fix, guide }) =>
      renderEntry(symptom, { Cause: cause, Fix: fix, Guide: link(guide) }),
    ),
  ]);
  const renderHealthCheck = (code: HealthCheckCode): string => {
    const { severity, title, impact, remedy } = buildHealthCheck(code);
    return renderEntry(code, {
      [`Example (${severity})`]: toMarkdown(title),
      Details: toMarkdown(impact),
      Fix: toMarkdown(remedy),
      Guide: link(HEALTH_CHECKS[code].guide),
    });
  };
  const manualScenarios = topics.flatMap(({ scenarios }) =>
    scenarios.filter(({ manualAction }) => manualAction !== null),
  );
  return `${[
    INTRODUCTION,
    ...groups,
    '## Failures that require manual action',
    'The cluster [recovers from most failures automatically](../concepts/failure-scenarios.md). The following situations require an operator.',
    [
      '| Situation | Action |',
      '|---|---|',
      ...manualScenarios.map(({ fault, manualAction }) => `| ${fault} | ${toMarkdown(manualAction ?? '')} |`),
    ].join('\n'),
    '## Health checks',
    HEALTH_CHECKS_INTRODUCTION,
    ...HEALTH_CHECK_CODES.map(renderHealthCheck),
  ].join('\n\n')}\n`;
};

const INTRODUCTION = `# Troubleshooting

<!-- Generated from e2e/src/documents/symptoms.ts, packages/core/src/health and e2e/src/failure-scenarios/topics.
     Do not edit. Change the sources and run e2e/src/documents/symptoms.test.ts with UPDATE_DOCS=1. -->

This page lists common symptoms with their causes and fixes. Start by running \`sudo quorate status\` on a replica, which
shows the quorum and any failing [health checks](#health-checks). To look up an error code, see
[Error codes](../reference/errors.md).`;

const HEALTH_CHECKS_INTRODUCTION = `The dashboard and \`quorate status\` list the health checks that are failing. Some checks cover only the replica that
handles your request, so query each replica. The names and numbers in the following messages are examples.`;
