/**
 * The command palette's links to tabs, actions and guides, with their search keywords. An action's link only opens its
 * dialog, and never makes a change by itself.
 */

import type { Role } from '@quorate/core/access/role';
import { pageLink } from '../../lib/page-link';

/** A palette entry. `role` is the lowest role for which the entry is listed. */
type PaletteLink = readonly [label: string, address: string, keywords: string, role?: Role | 'developer'];

/** Additional search terms for the pages of the navigation, by path. */
export const PAGE_KEYWORDS: Readonly<Record<string, string>> = {
  '/': 'home dashboard status health checks quorum topology',
  '/vms':
    'virtual machines guests instances start stop shut down shutdown power off reboot restart reset migrate resize clone snapshot console',
  '/apply': 'yaml diff plan prune import declarative gitops',
  '/images': 'iso qcow2 templates cloud image',
  '/projects': 'teams tenants namespaces quotas limits',
  '/hosts': 'maintenance nodes servers hypervisors cordon uncordon drain evacuate capacity cpu memory',
  '/storage': 'pools disks volumes scan nfs cephfs datastore replicated ceph osd shared',
  '/networks': 'overlay vxlan wireguard dns topology nat bridge subnet port forwarding firewall rules',
  '/control-plane':
    'etcd replicas diagnostics members voters learners leader evict promote demote standby witness maintenance control plane',
  '/add-host': 'add node replica invite member token guided join',
  '/backups': 'vm cluster etcd snapshots restore verify browse vzdump',
  '/recovery': 'disaster lost quorum recover dr kit site',
  '/certificates': 'tls ssl ca pki expiry renew',
  '/jobs': 'tasks queue background',
  '/keys': 'kv key-value store data',
  '/files': 'upload download data',
  '/incidents': 'outages problems history timeline firing',
  '/alerts': 'notifications channels unmute',
  '/tasks': 'activity progress running failed',
  '/events': 'events timeline history activity',
  '/access': 'access control people roles permissions rbac reset password',
  '/settings': 'configuration config preferences theme prometheus openapi',
  '/account': 'profile password passkeys sessions',
};

export const TABS: readonly PaletteLink[] = [
  [
    'Security groups',
    pageLink('/networks', { tab: 'security-groups' }),
    'firewall rules acl inbound outbound',
    'member',
  ],
  ['Load balancers', pageLink('/networks', { tab: 'load-balancers' }), 'lb haproxy backends published port', 'member'],
  [
    'Connection check',
    pageLink('/networks', { check: true }),
    'network explain firewall allowed denied blocked',
    'member',
  ],
  [
    'Backup policies',
    pageLink('/backups', { tab: 'policies' }),
    'schedule retention coverage unprotected missing',
    'member',
  ],
  [
    'Backup destinations',
    pageLink('/backups', { tab: 'destinations' }),
    'repositories restic check password s3 object store',
  ],
  ['Disaster recovery', pageLink('/recovery'), 'lost quorum'],
  ['Queues', pageLink('/jobs', { tab: 'queues' }), 'jobs pause resume drain limits'],
  ['Schedules', pageLink('/jobs', { tab: 'schedules' }), 'jobs cron'],
  ['Workers', pageLink('/jobs', { tab: 'workers' }), 'jobs kinds'],
  ['Failed jobs', pageLink('/jobs', { phase: 'failed' }), 'retry delete'],
  ['Jobs without a worker', pageLink('/jobs', { stranded: true }), 'stranded stuck cancel'],
  ['Audit log', pageLink('/events', { only: 'requests' }), 'verify export who changed', 'operator'],
  ['Downloads', pageLink('/settings', { tab: 'downloads' }), 'cli client library'],
  ['API tokens', pageLink('/access', { tab: 'tokens' }), 'revoke'],
  ['Sessions', pageLink('/access', { tab: 'sessions' }), 'sign out logout'],
  ['Join tokens', pageLink('/control-plane'), 'revoke invitations'],
  ['Metrics history of the control plane', pageLink('/control-plane', { show: 'history' }), 'charts graphs hosts'],
  ['Devices', pageLink('/hosts', { tab: 'devices' }), 'pci usb gpu passthrough vfio iommu'],
  ['Database usage', pageLink('/control-plane', { show: 'database' }), 'budgets retention'],
];

export const ACTIONS: readonly PaletteLink[] = [
  ['Create VM', pageLink('/vms', { new: true }), 'new virtual machine guest', 'developer'],
  ['Add image', pageLink('/images', { new: true }), 'create upload import iso qcow2 url', 'developer'],
  ['Create project', pageLink('/projects', { new: true }), 'add team tenant namespace quota', 'admin'],
  ['Create storage pool', pageLink('/storage', { new: true }), 'add directory shared', 'admin'],
  [
    'Set up replicated storage',
    pageLink('/storage', { enable: true }),
    'enable ceph rbd osd shared hyperconverged',
    'admin',
  ],
  ['Create network', pageLink('/networks', { new: true }), 'add overlay nat bridge', 'admin'],
  [
    'Create security group',
    pageLink('/networks', { tab: 'security-groups', new: true }),
    'add firewall rules acl',
    'developer',
  ],
  [
    'Create load balancer',
    pageLink('/networks', { tab: 'load-balancers', new: true }),
    'add lb publish port',
    'developer',
  ],
  ['Create cluster backup', pageLink('/backups', { take: true }), 'take etcd snapshot now', 'operator'],
  ['Import cluster backup', pageLink('/backups', { import: true }), 'etcd snapshot upload', 'admin'],
  ['Restore from a cluster backup', pageLink('/backups'), 'etcd snapshot download', 'operator'],
  ['Edit the backup policy', pageLink('/backups', { policy: 'edit' }), 'snapshots retention s3 object store', 'admin'],
  ['Create join token', pageLink('/add-host'), 'add member replica invite', 'operator'],
  ['Adopt a running host', pageLink('/add-host', { way: 'pull' }), 'adopt member guided join', 'operator'],
  ['Upgrade Quorate', pageLink('/hosts'), 'version etcd update', 'admin'],
  ['Create job', pageLink('/jobs', { new: true }), 'new enqueue task work', 'operator'],
  ['Create schedule', pageLink('/jobs', { tab: 'schedules', new: true }), 'new cron', 'operator'],
  ['Create key', pageLink('/keys', { new: true }), 'new kv put value', 'operator'],
  ['Upload file', pageLink('/files', { new: true }), 'new put', 'operator'],
  [
    'Create alert channel',
    pageLink('/alerts', { new: true }),
    'new notification webhook email e-mail smtp slack mattermost ntfy chat',
    'admin',
  ],
  ['Mute an incident', pageLink('/incidents'), 'silence alert', 'operator'],
  ['Create user', pageLink('/access', { new: true }), 'new add', 'admin'],
  ['Create API token', pageLink('/access', { tab: 'tokens', new: true }), 'new add', 'member'],
  ['Create recovery kit', pageLink('/recovery', { kit: 'new' }), 'new', 'admin'],
  ['Rotate the CA or the cluster key', pageLink('/certificates'), 'replace', 'admin'],
  ['Download debug bundle', pageLink('/control-plane', { show: 'diagnostics' }), 'logs report support', 'admin'],
  ['Change your password', pageLink('/account'), '', 'member'],
  [
    'Set up two-factor authentication (2FA)',
    pageLink('/account'),
    'mfa totp otp authenticator passkey webauthn',
    'member',
  ],
];

/** Documentation for the terms that users search for. The address is relative to `/docs/`. */
export const GUIDES: readonly PaletteLink[] = [
  ['Live migration', 'guides/vm-migration', 'migrate move vm vmotion'],
  ['Resize a VM or its disk', 'guides/virtual-machines', 'grow extend enlarge vcpu cpu memory ram', 'member'],
  ['Add or detach a VM disk', 'guides/vm-hardware#disks-and-cd-drives', 'hotplug hot-plug iops cdrom rescue', 'member'],
  ['Configure a VM with cloud-init', 'guides/cloud-init', 'cloudinit ssh keys user password', 'member'],
  ['VM high availability (HA) and failover', 'guides/vm-high-availability', 'fencing watchdog split brain'],
  ['Moving from Proxmox VE', 'guides/moving-from-proxmox', 'pve vzdump vma qm'],
  ['Replicated storage guide', 'guides/replicated-storage', 'ceph osd monitor shared hyperconverged'],
  ['VM placement and anti-affinity', 'guides/vm-migration#vm-placement', 'scheduler selector overcommit rebalance'],
  ['SSH and port forwarding by VM name', 'guides/vm-access#ssh-and-port-forwarding', 'scp tunnel ansible', 'member'],
  ['VNC and serial consoles', 'guides/vm-access#vnc-and-serial-consoles', 'novnc terminal screen', 'member'],
  ['Virtual IP (VIP) and failover', 'guides/virtual-ip', 'floating keepalived vrrp'],
  ['Single sign-on (SSO, OIDC)', 'guides/authentication', 'openid oauth keycloak identity provider login'],
  ['Two-factor authentication (2FA)', 'guides/authentication', 'mfa totp passkey'],
  ['Alert notifications', 'guides/alerts', 'slack email e-mail smtp webhook ntfy'],
  ['Disaster recovery guide', 'guides/disaster-recovery', 'total loss rebuild'],
  ['Roll back the cluster to a backup', 'guides/restore-a-cluster', 'rollback restore undo'],
  ['Roll back a VM to a snapshot', 'guides/virtual-machines', 'rollback revert', 'member'],
  ['Roll back an upgrade', 'guides/upgrade', 'rollback downgrade'],
  ['Continuous backup', 'guides/off-site-backups#continuous-backup', 'rpo'],
  [
    'Defragment the etcd database',
    'troubleshooting/full-or-corrupt-database',
    'defrag compact nospace quota full corrupt',
  ],
  ['Monitor with Prometheus', 'guides/monitoring', 'grafana metrics'],
  ['Reverse proxies and load balancers', 'guides/proxies', 'nginx haproxy proxy'],
  ['Troubleshooting', 'troubleshooting/', 'symptoms error problem cause debug help'],
  ['Documentation', '', 'docs manual guide help', 'member'],
];
