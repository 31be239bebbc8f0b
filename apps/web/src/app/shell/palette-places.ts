/** What the palette leads to beside the pages of the navigation. An action opens its dialog there: an address alone changes nothing. */
import type { Role } from '@quorate/core/access/role';

/** Label, address, further words that find it, and the least role that has any use for it. */
type Place = readonly [label: string, address: string, words: string, role?: Role];

export const TABS: readonly Place[] = [
  ['Images', '/images', 'machines iso qcow2 templates'],
  ['Backups of machines', '/vm-backups', 'vm restore'],
  ['Storage pools', '/storage', 'disks volumes scan nfs'],
  ['Networks', '/networks', 'machines nat bridge ports'],
  ['Queues', '/jobs?tab=queues', 'jobs pause resume drain limits'],
  ['Schedules', '/jobs?tab=schedules', 'jobs cron'],
  ['Workers', '/jobs?tab=workers', 'jobs kinds'],
  ['Failed jobs', '/jobs?phase=failed', 'retry delete'],
  ['Jobs that nobody can run', '/jobs?stranded=1', 'stranded no worker cancel'],
  ['Timeline', '/events?tab=timeline', 'history leaders'],
  ['Audit log', '/events?tab=audit', 'verify export who changed', 'operator'],
  ['Users', '/access', 'people roles reset password disable remove', 'admin'],
  ['API tokens', '/access?tab=tokens', 'revoke'],
  ['Sessions', '/access?tab=sessions', 'end signed in'],
  ['Join tokens', '/?show=tokens', 'revoke invitations'],
  ['Figures of all replicas over weeks', '/diagnostics?tab=trends', 'charts metrics graphs hosts'],
  ['Figures over time', '/?show=metrics', 'charts metrics graphs'],
];

export const ACTIONS: readonly Place[] = [
  ['Take a snapshot', '/backups?take=1', 'backup now', 'operator'],
  ['Import a snapshot', '/backups?import=1', 'backup upload', 'admin'],
  ['Restore from a snapshot', '/backups', 'backup browse verify download', 'operator'],
  ['Edit the backup policy', '/backups?policy=edit', 'snapshots retention s3', 'admin'],
  ['Invite a replica', '/join', 'add member create join token', 'operator'],
  ['Pull a host in', '/join?way=pull', 'add member replica join', 'operator'],
  ['Plan an upgrade', '/replicas', 'version etcd update', 'admin'],
  ['New machine', '/vms?new=1', 'create vm virtual guest', 'operator'],
  ['Add an image', '/images?new=1', 'upload iso qcow2 url', 'operator'],
  ['Add a host', '/nodes?new=1', 'node agent machines', 'operator'],
  ['Add a storage pool', '/storage?new=1', 'create directory shared', 'admin'],
  ['Add a network', '/networks?new=1', 'create nat bridge', 'admin'],
  ['New job', '/jobs?new=1', 'create enqueue task work', 'operator'],
  ['New schedule', '/jobs?tab=schedules&new=1', 'create cron', 'operator'],
  ['New key', '/keys?new=1', 'create kv put value', 'operator'],
  ['Upload a file', '/files?new=1', 'new put', 'operator'],
  ['New alert channel', '/alerts?new=1', 'create webhook mail ntfy chat', 'admin'],
  ['Mute an alert, or send a test', '/alerts', 'channel silence', 'operator'],
  ['Create a user', '/access?new=1', 'new add', 'admin'],
  ['Bring a removed user back', '/access?removed=1', 'restore deleted undelete', 'admin'],
  ['Create an API token', '/access?tab=tokens&new=1', 'new add'],
  ['Make a recovery kit', '/certificates?kit=new', 'create', 'admin'],
  ['Replace the CA or the cluster key', '/certificates', 'rotate', 'admin'],
  ['Save a debug bundle', '/diagnostics', 'logs report', 'admin'],
  ['Change your password', '/account', 'second factor passkey'],
];
