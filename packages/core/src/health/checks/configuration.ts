// The health checks about the addresses, settings, clocks and file permissions of the replicas.

import { CLOCK_WARN_MS } from '../../join/checks';
import { advice, step } from '../../steps/advice';
import { defineCheck } from '../declaration';
import { formatList } from '../format-list';
import { type HealthView, memberLabel, type SettingsProblems, selfName } from '../health-view';

/** A smaller difference is treated as an ordinary clock correction. */
const BEHIND_DATA_MS = 3_600_000;
/** How many files one health check names. */
const MAX_FILES_NAMED = 3;

export const configurationChecks = {
  /** `others` lists the names of the other replicas. */
  ADDRESS_UNUSABLE: defineCheck<
    NonNullable<HealthView['address']> & { readonly name: string; readonly others: readonly string[] }
  >({
    guide: 'guides/host-networking#change-the-ip-addresses-of-replicas',
    example: {
      state: 'moved',
      name: 'quorate-0',
      from: 'https://10.0.0.1:2380',
      to: 'https://10.0.1.1:2380',
      others: ['quorate-1', 'quorate-2'],
    },
    find: (view) => {
      const others = view.members.filter(({ isSelf }) => !isSelf).map(memberLabel);
      if (view.address === null || (view.address.state === 'moved' && others.length === 0)) return [];
      return [{ ...view.address, name: selfName(view), others }];
    },
    describe: ({ name, others, ...address }) => {
      if (address.state === 'moved')
        return {
          severity: 'critical',
          title: `The IP address of ${name} has changed, and it cannot find the other hosts.`,
          impact:
            'The other hosts still use its old address, and their addresses may have changed too. No data is lost, so do not start a quorum recovery.',
          evidence: `${name} moved from ${address.from} to ${address.to}; it is searching for ${formatList(others)} at the old addresses and in its own subnet`,
          remedy: `Run "quorated address set ${others.map((other) => `${other}=ADDRESS`).join(' ')}" as root on this host. The hosts share the new addresses, so you need to run the command on only one host. Alternatively, give the hosts their old addresses again.`,
          subject: name,
        };
      if (address.state === 'refused')
        return {
          severity: 'warning',
          title: `The cluster rejected the new address of ${name}.`,
          impact: 'The other hosts still use its old address. The update is retried automatically.',
          evidence: `${address.url}: ${address.reason}`,
          remedy: 'If two hosts have the same IP address or the same etcd.peer_url, change one of them.',
          subject: name,
        };
      return {
        severity: others.length === 0 ? 'info' : 'critical',
        title: `${name} is waiting for an IP address.`,
        impact: 'Other hosts cannot reach this host until it has an address. Its data is intact.',
        evidence: `${address.formerUrl === null ? 'the host has never had a routable address' : `the previous peer URL was ${address.formerUrl}`}; etcd.peer_url is auto`,
        remedy: 'Check the network configuration of the host with "ip address".',
        subject: name,
      };
    },
  }),
  VIRTUAL_IP_FAILING: defineCheck<{ readonly name: string; readonly reason: string }>({
    guide: 'guides/virtual-ip#troubleshooting',
    example: { name: 'quorate-0', reason: 'interface eth1 is down or has no IP address' },
    find: (view) => (view.virtualIpProblem ? [{ name: selfName(view), reason: view.virtualIpProblem }] : []),
    describe: ({ name, reason }) => ({
      severity: 'warning',
      title: `${name} cannot manage the virtual IP.`,
      impact: 'If no other host can take over the virtual IP, clients that use it cannot reach the cluster.',
      evidence: reason,
      remedy: `Compare virtual_ip.address, virtual_ip.interface and virtual_ip.script in the settings of ${name} with the output of "ip address" on that host. The host retries automatically.`,
      subject: name,
    }),
  }),
  SETTINGS_DIFFER: defineCheck<SettingsProblems['SETTINGS_DIFFER'][number]>({
    guide: 'guides/configuration#overrides',
    example: {
      key: 'node.lease',
      replicas: [
        { name: 'quorate-0', value: '30s', source: null },
        { name: 'quorate-1', value: '1m', source: '/etc/quorate/quorate.yaml:12' },
      ],
    },
    find: ({ settings }) => settings?.SETTINGS_DIFFER ?? [],
    describe: ({ key, replicas }) => ({
      severity: 'info',
      title: `The hosts disagree about the setting ${key}.`,
      impact: 'The behavior of the cluster depends on which host handles a request.',
      evidence: replicas
        .map(({ name, value, source }) => `${name}: ${value ?? 'not set'}${source === null ? '' : ` (${source})`}`)
        .join('; '),
      remedy: advice`Store the value in the cluster with ${step('edit-settings')}. Then remove it from the configuration of ${formatList(replicas.flatMap(({ name, source }) => (source === null ? [] : [name])))}, and restart quorated on one host at a time.`,
      subject: key,
    }),
  }),
  SETTINGS_NOT_APPLIED: defineCheck<SettingsProblems['SETTINGS_NOT_APPLIED'][number]>({
    guide: 'guides/configuration#if-a-setting-is-not-applied',
    example: {
      name: 'quorate-1',
      problems: [{ key: 'virtual_ip.address', reason: 'requires listeners.public.address to listen on all addresses' }],
    },
    find: ({ settings }) => settings?.SETTINGS_NOT_APPLIED ?? [],
    describe: ({ name, problems }) => ({
      severity: 'warning',
      title: `${name} cannot apply a cluster setting.`,
      impact: 'The host runs without the setting, or with its last readable settings.',
      evidence: problems.map(({ key, reason }) => `${key}: ${reason}`).join('; '),
      remedy: advice`Change the setting with ${step('edit-settings')}, or correct the configuration of ${name}.`,
      subject: name,
    }),
  }),
  CONFIG_FILE_IGNORED: defineCheck<{ readonly name: string; readonly file: string }>({
    guide: 'guides/configuration#the-configuration-file',
    example: { name: 'quorate-1', file: '/etc/quorate/api.yaml' },
    find: (view) => (view.ignoredConfigFile ? [{ name: selfName(view), file: view.ignoredConfigFile }] : []),
    describe: ({ name, file }) => ({
      severity: 'warning',
      title: `${name} ignores the settings in ${file}.`,
      impact: 'A host reads only one configuration file, and quorate.yaml takes precedence.',
      evidence: `both quorate.yaml and ${file} had settings when quorated started`,
      remedy: `Move the settings that you need into quorate.yaml, delete ${file}, and restart quorated on ${name}.`,
      subject: name,
    }),
  }),
  /**
   * `offsetMs` is positive if the clock is ahead of the cluster time. `others` names the replicas that it was compared
   * with, and `isOutvoted` is true if they form a majority. A single replica is compared with its latest event.
   */
  CLOCK_SKEW: defineCheck<{
    readonly name: string;
    readonly offsetMs: number;
    readonly others: readonly string[];
    readonly isOutvoted: boolean;
  }>({
    guide: 'concepts/failure-scenarios#clock-errors',
    example: { name: 'quorate-1', offsetMs: -5_000, others: ['quorate-0'], isOutvoted: false },
    find: ({ members, clocks, latestEventAtMs, nowMs }) =>
      members.flatMap((member) => {
        const name = memberLabel(member);
        if (members.length === 1) {
          const offsetMs = nowMs - (latestEventAtMs ?? nowMs);
          return offsetMs <= -BEHIND_DATA_MS ? [{ name, offsetMs, others: [], isOutvoted: false }] : [];
        }
        const clock = clocks.find(({ memberId }) => memberId === member.id);
        if (clock === undefined || Math.abs(clock.offsetMs) - clock.errorMs <= CLOCK_WARN_MS) return [];
        const others = members.filter(
          (other) => other !== member && clocks.some(({ memberId }) => memberId === other.id),
        );
        const isOutvoted = member.role !== 'voter' || members.filter(({ role }) => role === 'voter').length > 2;
        return [{ name, offsetMs: clock.offsetMs, others: others.map(memberLabel), isOutvoted }];
      }),
    describe: ({ name, offsetMs, others, isOutvoted }) =>
      others.length === 0 && offsetMs <= -BEHIND_DATA_MS
        ? {
            severity: 'warning',
            title: `The clock of ${name} is ${formatOffset(offsetMs)} behind the latest timestamp in its data.`,
            impact:
              'Either the clock is behind now, or it was ahead when the data was written. Backups that are dated in the future do not count as recent, and retention keeps them until that date. Tokens and delayed jobs from that time expire or run late.',
            evidence: 'compared with the latest event',
            remedy: `Run "date -u" on ${name}. If the clock is wrong, run "timedatectl set-ntp true". If it is right, back up the cluster and the VMs again, and then delete the backups and revoke the tokens that are dated in the future.`,
            subject: name,
          }
        : {
            severity: 'warning',
            title: `The clock of ${name} is ${formatOffset(offsetMs)} ${offsetMs > 0 ? 'ahead' : 'behind'}.`,
            impact: isOutvoted
              ? 'Schedules, sessions and tokens use the time of the majority and are not affected. However, each host validates certificates with its own clock, so a large clock skew breaks TLS connections between hosts.'
              : 'With only two clocks, Quorate cannot determine which one is correct. Schedules, sessions and tokens use the clock of the other host, which may be the wrong one.',
            evidence: `compared with ${others.length === 1 ? 'the clock' : 'the clocks'} of ${formatList(others)}`,
            remedy: `${isOutvoted ? '' : `Run "date" on ${name} and on ${formatList(others)} to find out which clock is wrong. `}Enable time synchronization on ${isOutvoted ? name : 'that host'} with "timedatectl set-ntp true", or run "chronyc makestep" if it uses chrony. No restart is needed.`,
            subject: name,
          },
  }),
  /** `problem` completes a sentence that starts with the path: "has mode 0644". `command` fixes the problem. */
  FILE_PERMISSIONS_UNSAFE: defineCheck<{
    readonly name: string;
    readonly problems: readonly { readonly path: string; readonly problem: string; readonly command: string }[];
  }>({
    guide: 'guides/configuration#permissions-of-keys-and-data',
    example: {
      name: 'quorate-1',
      problems: [
        { path: '/etc/quorate/s3-secret', problem: 'has mode 0644', command: 'chmod 0640 /etc/quorate/s3-secret' },
      ],
    },
    find: (view) =>
      view.permissionProblems?.length ? [{ name: selfName(view), problems: view.permissionProblems }] : [],
    describe: ({ name, problems }) => {
      const named = problems.slice(0, MAX_FILES_NAMED);
      const overflowSuffix = problems.length > named.length ? `; and ${problems.length - named.length} more` : '';
      return {
        severity: 'warning',
        title: `Other users on ${name} can access keys or data.`,
        impact:
          'A user who can read these files can steal credentials. A user who can change them can take over the cluster.',
        evidence: named.map(({ path, problem }) => `${path} ${problem}`).join('; ') + overflowSuffix,
        remedy: `Run as root on ${name}: "${named.map(({ command }) => command).join(' && ')}". No restart is needed.`,
        subject: name,
      };
    },
  }),
  ALERTS_FAILING: defineCheck<{ readonly channel: string; readonly failure: string }>({
    guide: 'guides/alerts#troubleshooting',
    example: { channel: 'on-call', failure: 'hooks.example.net responded with status 404' },
    find: ({ failingChannels }) => failingChannels,
    describe: ({ channel, failure }) => ({
      severity: 'warning',
      title: `Alerts cannot be delivered to channel ${channel}.`,
      impact: 'Recipients of this channel are not being notified. An alert that reached no recipient is retried.',
      evidence: failure,
      remedy: advice`Fix the receiver, or change the channel with ${step('edit-alert-channel', channel)}. Then test the channel: ${step('test-alert-channel', channel)}.`,
      subject: channel,
    }),
  }),
};

/** Formats a clock offset coarsely, so that the message does not change with every evaluation. */
const formatOffset = (ms: number): string => {
  const seconds = Math.abs(ms) / 1_000;
  if (seconds < 90) return `${Math.round(seconds)} s`;
  if (seconds < 5_400) return `${Math.round(seconds / 60)} min`;
  return seconds < 172_800 ? `${Math.round(seconds / 3_600)} hours` : `${Math.round(seconds / 86_400)} days`;
};
