/**
 * The command palette's links to tabs, actions and guides, with their search keywords. An action's link only opens its
 * dialog, and never makes a change by itself.
 */
import type { Role } from '@quorate/core/access/role';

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
  ['Security groups', '/networks?tab=security-groups', 'firewall rules acl inbound outbound', 'member'],
  ['Load balancers', '/networks?tab=load-balancers', 'lb haproxy backends published port', 'member'],
  ['Connection check', '/networks?check=1', 'network explain firewall allowed denied blocked', 'member'],
  ['Backup policies', '/backups?tab=policies', 'schedule retention coverage unprotected missing', 'member'],
  ['Backup destinations', '/backups?tab=destinations', 'repositories restic check password s3 object store'],
  ['Disaster recovery', '/recovery', 'lost quorum'],
  ['Queues', '/jobs?tab=queues', 'jobs pause resume drain limits'],
  ['Schedules', '/jobs?tab=schedules', 'jobs cron'],
  ['Workers', '/jobs?tab=workers', 'jobs kinds'],
  ['Failed jobs', '/jobs?phase=failed', 'retry delete'],
  ['Jobs without a worker', '/jobs?stranded=1', 'stranded stuck cancel'],
  ['Audit log', '/events?only=requests', 'verify export who changed', 'operator'],
  ['Downloads', '/settings?tab=downloads', 'cli client library'],
  ['API tokens', '/access?tab=tokens', 'revoke'],
  ['Sessions', '/access?tab=sessions', 'sign out logout'],
  ['Join tokens', '/control-plane', 'revoke invitations'],
  ['Metrics history of the control plane', '/control-plane?show=history', 'charts graphs hosts'],
  ['Devices', '/hosts?tab=devices', 'pci usb gpu passthrough vfio iommu'],
  ['Database usage', '/control-plane?show=database', 'budgets retention'],
];

export const ACTIONS: readonly PaletteLink[] = [
  ['Create VM', '/vms?new=1', 'new virtual machine guest', 'developer'],
  ['Add image', '/images?new=1', 'create upload import iso qcow2 url', 'developer'],
  ['Create project', '/projects?new=1', 'add team tenant namespace quota', 'admin'],
  ['Create storage pool', '/storage?new=1', 'add directory shared', 'admin'],
  ['Set up replicated storage', '/storage?enable=1', 'enable ceph rbd osd shared hyperconverged', 'admin'],
  ['Create network', '/networks?new=1', 'add overlay nat bridge', 'admin'],
  ['Create security group', '/networks?tab=security-groups&new=1', 'add firewall rules acl', 'developer'],
  ['Create load balancer', '/networks?tab=load-balancers&new=1', 'add lb publish port', 'developer'],
  ['Create cluster backup', '/backups?take=1', 'take etcd snapshot now', 'operator'],
  ['Import cluster backup', '/backups?import=1', 'etcd snapshot upload', 'admin'],
  ['Restore from a cluster backup', '/backups', 'etcd snapshot download', 'operator'],
  ['Edit the backup policy', '/backups?policy=edit', 'snapshots retention s3 object store', 'admin'],
  ['Create join token', '/add-host', 'add member replica invite', 'operator'],
  ['Adopt a running host', '/add-host?way=pull', 'adopt member guided join', 'operator'],
  ['Upgrade Quorate', '/hosts', 'version etcd update', 'admin'],
  ['Create job', '/jobs?new=1', 'new enqueue task work', 'operator'],
  ['Create schedule', '/jobs?tab=schedules&new=1', 'new cron', 'operator'],
  ['Create key', '/keys?new=1', 'new kv put value', 'operator'],
  ['Upload file', '/files?new=1', 'new put', 'operator'],
  [
    'Create alert channel',
    '/alerts?new=1',
    'new notification webhook email e-mail smtp slack mattermost ntfy chat',
    'admin',
  ],
  ['Mute an incident', '/incidents', 'silence alert', 'operator'],
  ['Create user', '/access?new=1', 'new add', 'admin'],
  ['Create API token', '/access?tab=tokens&new=1', 'new add', 'member'],
  ['Create recovery kit', '/recovery?kit=new', 'new', 'admin'],
  ['Rotate the CA or the cluster key', '/certificates', 'replace', 'admin'],
  ['Download debug bundle', '/control-plane?show=diagnostics', 'logs report support', 'admin'],
  ['Change your password', '/account', '', 'member'],
  ['Set up two-factor authentication (2FA)', '/account', 'mfa totp otp authenticator passkey webauthn', 'member'],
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
