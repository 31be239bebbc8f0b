/** The labels and units with which users see the cluster settings. */
import { capitalize, formatBytes } from '../text/format';
import { isSettingKey, type SettingKey } from './cluster-settings';

type SettingField = {
  readonly label: string;
  /** Replaces the description from the configuration reference. */
  readonly help?: string;
  /** A size is stored in bytes. `GiB` or `MiB` is the unit of a number that is entered without one. */
  readonly unit?: 'GiB' | 'MiB' | 'VMs' | 'vCPUs' | '× host memory' | 'vCPUs per CPU';
  /** True if 0 means that there is no limit. */
  readonly isLimit?: true;
};

const FIELDS: Readonly<Record<SettingKey, SettingField>> = {
  'virtual_ip.address': { label: 'Address' },
  'virtual_ip.interface': {
    label: 'Interface',
    help: 'The network interface that gets the virtual IP. "auto" selects it by subnet on each host.',
  },
  'virtual_ip.load_balanced': {
    label: 'External load balancer',
    help: 'A load balancer owns the address, and finds the active host with /v1/health/active.',
  },
  'node.heartbeat': {
    label: 'Host heartbeat',
    help: 'A host that misses two heartbeats is down, and its HA VMs on replicated storage restart on other hosts.',
  },
  'node.lease': {
    label: 'HA failover delay',
    help: 'How long a host can be unreachable before its HA VMs outside Ceph restart on another host. If the cluster has no quorum for half this time, hosts may power off these VMs.',
  },
  'workers.lease': {
    label: 'Job failover delay',
    help: 'How long a host can be unreachable before its jobs are reassigned. A change applies when Quorate restarts.',
  },
  'access.oidc.issuer': { label: 'Issuer URL' },
  'access.oidc.client_id': { label: 'Client ID' },
  'access.oidc.client_secret': {
    label: 'Client secret',
    help: 'Without a secret, Quorate is a public client with PKCE.',
  },
  'access.oidc.label': { label: 'Button label' },
  'access.oidc.scopes': { label: 'Scopes' },
  'access.oidc.role_claim': { label: 'Role claim' },
  'access.oidc.role_map': { label: 'Role map' },
  'access.oidc.default_role': { label: 'Default role' },
  'access.oidc.ca_certificate': { label: 'CA certificate' },
  'access.oidc.allow_insecure_issuer': { label: 'Allow an issuer without TLS' },
  'access.passkey_domain': {
    label: 'Passkey domain',
    help: 'The parent domain of all hosts. Without it, a passkey works only on the host where it was created.',
  },
  'membership.admission_role': {
    label: 'Role that can add hosts',
    help: 'A user who can add a host can gain administrator access.',
  },
  'vms.balancing': { label: 'Balancing mode' },
  'vms.quota_count': { label: 'Number of VMs', unit: 'VMs', isLimit: true },
  'vms.quota_cpus': { label: 'Total vCPUs', unit: 'vCPUs', isLimit: true },
  'vms.quota_memory_bytes': {
    label: 'Total memory',
    unit: 'GiB',
    isLimit: true,
    help: 'The memory of all VMs. 0 means no limit.',
  },
  'vms.quota_disk_bytes': {
    label: 'Total disk space',
    unit: 'GiB',
    isLimit: true,
    help: 'The disks and snapshots of all VMs. 0 means no limit.',
  },
  'vms.memory_overcommit_ratio': {
    label: 'Memory overcommitment',
    unit: '× host memory',
    help: "How many times a host's memory can be allocated to running VMs.",
  },
  'vms.cpu_overcommit_ratio': {
    label: 'CPU overcommitment',
    unit: 'vCPUs per CPU',
    isLimit: true,
    help: 'The vCPUs of running VMs for each CPU of a host. 0 means no limit.',
  },
  'files.backup': { label: 'Back up files and images' },
  'files.quota_bytes': { label: 'Space for files', unit: 'GiB', help: 'The total size of the files on each host.' },
  'files.max_bytes': { label: 'Largest file', unit: 'GiB', help: 'The maximum size of one file.' },
  'kv.quota_bytes': { label: 'Space for keys', unit: 'MiB', help: 'The total size of all keys and values.' },
  'maintenance.auto_defragment': { label: 'Automatic defragmentation' },
  'workers.http_secret': { label: 'Signing key for HTTP jobs' },
};

/** A setting of a newer version is labeled with its key. */
export const getSettingField = (key: string): SettingField => (isSettingKey(key) ? FIELDS[key] : { label: key });

/** Returns the unit of a size's input, or null if the setting is no size. */
export const getSizeUnit = (key: string): 'GiB' | 'MiB' | null => {
  const { unit } = getSettingField(key);
  return unit === 'GiB' || unit === 'MiB' ? unit : null;
};

/** Formats a value from the API for display, such as "32 GiB", "No limit" or "Yes". */
export const formatSetting = (key: string, value: string | null): string => {
  const { unit, isLimit } = getSettingField(key);
  if (value === null) return 'Not set';
  if (value === 'true' || value === 'false') return value === 'true' ? 'Yes' : 'No';
  if (isLimit && value === '0') return 'No limit';
  if (getSizeUnit(key) !== null) return formatBytes(Number(value));
  if (unit !== undefined) return `${value.includes('.') ? value : Number(value).toLocaleString('en-US')} ${unit}`;
  return key.endsWith('_role') || key === 'vms.balancing' ? capitalize(value) : value;
};
