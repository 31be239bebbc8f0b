/** Where the dashboard offers each action that the daemon can name as a next step. */
import type { Action } from '@quorate/core/steps/actions';
import { capitalize } from './format';
import { type HostTab, pageLink, type VmTab } from './page-link';

export type StepLink = {
  /** The name of the place in a sentence, without "the", such as "Hosts page" or "page of web". */
  readonly name: string;
  readonly href: string;
};
type Place = (target: string | null) => StepLink;

const page =
  (name: string, href: string): Place =>
  () => ({ name, href });

const OVERVIEW = page('Overview page', pageLink('/'));
const INCIDENTS = page('Incidents page', pageLink('/incidents'));
const LOG = page('Log page', pageLink('/events'));
const ALERTS = page('Alerts page', pageLink('/alerts'));
const TASKS = page('Tasks page', pageLink('/tasks'));
const ACCOUNT = page('Account page', pageLink('/account'));
const USERS = page('Users page', pageLink('/access'));
const TOKENS = page('list of API tokens', pageLink('/access', { tab: 'tokens' }));
const PROJECTS = page('Projects page', pageLink('/projects'));
const SETTINGS = page('Settings page', pageLink('/settings'));
const APPLY = page('Apply manifest page', pageLink('/apply'));
const CONTROL_PLANE = page('Control plane page', pageLink('/control-plane'));
const CERTIFICATES = page('Certificates page', pageLink('/certificates'));
const HOSTS = page('Hosts page', pageLink('/hosts'));
const DEVICES = page('Devices page', pageLink('/hosts', { tab: 'devices' }));
const VMS = page('VMs page', pageLink('/vms'));
const IMAGES = page('Images page', pageLink('/images'));
const STORAGE = page('Storage page', pageLink('/storage'));
const NETWORKS = page('Networks page', pageLink('/networks'));
const LOAD_BALANCERS = page('Load balancers page', pageLink('/networks', { tab: 'load-balancers' }));
const BACKUPS = page('Backups page', pageLink('/backups'));
const POLICIES = page('Policies page', pageLink('/backups', { tab: 'policies' }));
const DESTINATIONS = page('Destinations page', pageLink('/backups', { tab: 'destinations' }));
const RECOVERY = page('Recovery page', pageLink('/recovery'));
const JOBS = page('Jobs page', pageLink('/jobs'));
const QUEUES = page('list of queues', pageLink('/jobs', { tab: 'queues' }));
const SCHEDULES = page('Schedules page', pageLink('/jobs', { tab: 'schedules' }));
const KEYS = page('Keys page', pageLink('/keys'));
const FILES = page('Files page', pageLink('/files'));

const nameTab = (tab: string | undefined): string => (tab === undefined ? 'page' : `${capitalize(tab)} tab`);

// A step without a target leads to the list in which the user chooses one.
const vm =
  (tab?: VmTab): Place =>
  (name) => ({
    name: `${nameTab(tab)} of ${name ?? 'the VM'}`,
    href: pageLink('/vms', name === null ? {} : { name, tab }),
  });
const host =
  (tab?: HostTab, action?: 'replace'): Place =>
  (name) => ({
    name: `${nameTab(tab)} of ${name ?? 'the host'}`,
    href: pageLink('/hosts', name === null ? {} : { name, tab, action }),
  });
const pool: Place = (name) =>
  name === null ? STORAGE(null) : { name: `page of ${name}`, href: pageLink('/storage', { name }) };
const network: Place = (name) =>
  name === null ? NETWORKS(null) : { name: `page of ${name}`, href: pageLink('/networks', { name }) };
const job: Place = (id) => (id === null ? JOBS(null) : { name: 'page of the job', href: pageLink('/jobs', { id }) });

const PLACES: Readonly<Record<Action, Place>> = {
  'show-status': OVERVIEW,
  'list-incidents': INCIDENTS,
  'show-audit-log': LOG,
  'list-alert-channels': ALERTS,
  'list-tasks': TASKS,
  'show-task': TASKS,
  'wait-for-task': TASKS,
  'list-ssh-keys': ACCOUNT,
  'list-tokens': TOKENS,
  'list-projects': PROJECTS,
  'show-project': PROJECTS,
  'show-project-members': PROJECTS,
  'show-control-plane': CONTROL_PLANE,
  'list-members': CONTROL_PLANE,
  'list-rejoin-requests': CONTROL_PLANE,
  'show-certificates': CERTIFICATES,
  'show-ha': HOSTS,
  'list-hosts': HOSTS,
  'list-nodes': HOSTS,
  'show-host': host(),
  'show-host-disks': host('disks'),
  'show-host-network': host('network'),
  'show-host-devices': host('devices'),
  'list-devices': DEVICES,
  'show-device': DEVICES,
  'list-vms': VMS,
  'show-vm': vm(),
  'show-vm-logs': vm('activity'),
  'open-console': vm('console'),
  'list-vm-disks': vm('hardware'),
  'list-vm-nics': vm('hardware'),
  'list-vm-snapshots': vm('snapshots'),
  'wait-for-vm-restore': vm(),
  'list-images': IMAGES,
  'list-catalog-images': IMAGES,
  'list-pools': STORAGE,
  'show-storage': STORAGE,
  'show-pool': pool,
  'list-networks': NETWORKS,
  'check-connection': page('connection check', pageLink('/networks', { check: true })),
  'show-load-balancer': LOAD_BALANCERS,
  'show-vm-backups': BACKUPS,
  'list-deleted-vm-backups': BACKUPS,
  'show-vm-backup': BACKUPS,
  'list-backup-files': BACKUPS,
  'list-backup-repositories': DESTINATIONS,
  'list-backup-policies': POLICIES,
  'list-cluster-backups': BACKUPS,
  'show-cluster-backups': BACKUPS,
  'show-cluster-backup': BACKUPS,
  'browse-cluster-backup': BACKUPS,
  'show-cluster-backup-policy': POLICIES,
  'show-cluster-restore': BACKUPS,
  'review-cluster-restore': BACKUPS,
  'show-site-recovery': RECOVERY,
  'list-jobs': JOBS,
  'list-stranded-jobs': page('Jobs page', pageLink('/jobs', { stranded: true })),
  'show-job': job,
  'show-job-logs': job,
  'wait-for-job': job,
  'list-queues': QUEUES,
  'show-queue': QUEUES,
  'list-schedules': SCHEDULES,
  'list-keys': KEYS,
  'list-files': FILES,
  'apply-manifest': APPLY,
  'edit-settings': SETTINGS,
  'edit-alert-channel': ALERTS,
  'test-alert-channel': ALERTS,
  'cancel-task': TASKS,
  'resume-task': TASKS,
  'edit-two-factor': ACCOUNT,
  'add-ssh-key': ACCOUNT,
  'delete-ssh-key': ACCOUNT,
  'create-token': TOKENS,
  'revoke-token': TOKENS,
  'edit-user': USERS,
  'reset-password': USERS,
  'create-project': PROJECTS,
  'edit-project': PROJECTS,
  'grant-project-role': PROJECTS,
  'defragment-database': page('Control plane page', pageLink('/control-plane', { show: 'database' })),
  'end-member-drain': CONTROL_PLANE,
  'rebuild-member': CONTROL_PLANE,
  'approve-rejoin': CONTROL_PLANE,
  'deny-rejoin': CONTROL_PLANE,
  'remove-member': CONTROL_PLANE,
  'edit-member': CONTROL_PLANE,
  'take-over': OVERVIEW,
  'upgrade-cluster': HOSTS,
  'resume-ha': HOSTS,
  'set-up-acme': CERTIFICATES,
  'renew-certificate': CERTIFICATES,
  'upload-certificate': CERTIFICATES,
  'delete-certificate': CERTIFICATES,
  'rotate-ca': CERTIFICATES,
  'rotate-cluster-key': CERTIFICATES,
  'add-host': HOSTS,
  'replace-host': host(undefined, 'replace'),
  'finish-host-replacement': host(),
  'remove-host': host(),
  'confirm-host-off': host(),
  'drain-host': host(),
  'end-host-maintenance': host(),
  'trust-host': host(),
  'edit-bmc': host('power'),
  'test-bmc': host('power'),
  'edit-device': DEVICES,
  'replace-host-disk': host('disks'),
  'wipe-host-disk': host('disks'),
  'delete-host-pool': host('disks'),
  'edit-host-network': host('network'),
  'confirm-host-network': host('network'),
  'create-vm': VMS,
  'import-vm': VMS,
  'confirm-vm-import': vm(),
  'adopt-vm': VMS,
  'start-vm': vm(),
  'stop-vm': vm(),
  'power-off-vm': vm(),
  'reboot-vm': vm(),
  'resume-vm': vm(),
  'migrate-vm': vm(),
  'rename-vm': vm(),
  'edit-vm': vm(),
  'edit-cloud-init': vm('hardware'),
  'edit-vm-disk': vm('hardware'),
  'detach-vm-disk': vm('hardware'),
  'delete-vm-disk': vm('hardware'),
  'edit-vm-nic': vm('hardware'),
  'delete-vm-nic': vm('hardware'),
  'delete-vm-snapshot': vm('snapshots'),
  'create-image': IMAGES,
  'copy-image': IMAGES,
  'edit-image': IMAGES,
  'delete-image': IMAGES,
  'edit-catalog': IMAGES,
  'delete-catalog': IMAGES,
  'create-pool': STORAGE,
  'edit-pool': pool,
  'enable-storage': STORAGE,
  'add-storage-disk': STORAGE,
  'replace-disk': (osd) => ({ name: 'Storage page', href: pageLink('/storage', { replace: osd }) }),
  'remove-storage-host': STORAGE,
  'repair-storage': STORAGE,
  'create-network': NETWORKS,
  'edit-network': network,
  'delete-network': network,
  'create-load-balancer': LOAD_BALANCERS,
  'delete-load-balancer': LOAD_BALANCERS,
  'create-security-group': page('Security groups page', pageLink('/networks', { tab: 'security-groups' })),
  'back-up-vm': vm('backups'),
  'restore-vm': BACKUPS,
  'copy-vm-backup': BACKUPS,
  'verify-vm-backup': BACKUPS,
  'delete-vm-backup': BACKUPS,
  'undelete-vm-backup': BACKUPS,
  'scan-backups': DESTINATIONS,
  'check-backup-repository': DESTINATIONS,
  'create-backup-policy': POLICIES,
  'back-up-cluster': BACKUPS,
  'verify-cluster-backup': BACKUPS,
  'delete-cluster-backup': BACKUPS,
  'edit-cluster-backup-policy': page('Backups page', pageLink('/backups', { policy: 'edit' })),
  'create-recovery-kit': page('Recovery page', pageLink('/recovery', { kit: 'new' })),
  'restore-cluster': BACKUPS,
  'accept-cluster-restore': BACKUPS,
  'undo-cluster-restore': BACKUPS,
  'abort-cluster-restore': BACKUPS,
  'restore-site': RECOVERY,
  'cancel-job': job,
  'retry-job': job,
  'edit-queue': QUEUES,
  'resume-queue': QUEUES,
  'edit-schedule': SCHEDULES,
  'delete-schedule': SCHEDULES,
  'put-key': KEYS,
  'delete-key': KEYS,
  'upload-file': FILES,
  'delete-file': FILES,
};

export const getStepLink = (action: Action, target: string | null = null): StepLink => PLACES[action](target);
