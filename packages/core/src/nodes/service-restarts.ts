/** The processes of a host that are restarted when they freeze, and the event that reports such a restart. */
import * as z from 'zod';
import type { NewEvent } from '../events/event';

const SERVICE_LABELS = {
  quorated: 'quorated',
  etcd: 'etcd',
  'quorate-agent': 'the node agent',
  'quorate-network': 'the network service',
  'quorate-host': 'the host service',
  'vm-watchdog': 'the watchdog of an HA VM',
  'watchdog-feeder': 'the feeder of the watchdog device',
  'ceph-heartbeat': 'the Ceph heartbeat',
} as const;
export type HostServiceName = keyof typeof SERVICE_LABELS;
export const HostServiceNameSchema = z.enum(Object.keys(SERVICE_LABELS) as HostServiceName[]);

/** The detail completes the sentence "On HOST, …". */
export const toRestartEvent = (host: string, service: HostServiceName): NewEvent => ({
  type: 'host.service-restarted',
  subject: host,
  detail: `${SERVICE_LABELS[service]} was restarted, because it was frozen`,
});
