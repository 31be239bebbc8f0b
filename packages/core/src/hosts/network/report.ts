/** What a host reports about its network, and the operations of its host service. */
import * as z from 'zod';
import { nodeCall } from '../../nodes/link';
import { HostTextSchema, hostCall } from '../call';
import { HostNetworkConfigSchema } from './config';

export const MAX_LINKS = 128;
export const MAX_LIST_LENGTH = 64;
export const MAX_UNSUPPORTED = 16;
export const MAX_PROBES = 128;
export const MAX_PROBLEMS = 32;
const TextsSchema = z.array(HostTextSchema).max(MAX_LIST_LENGTH);

/** One interface as the kernel has it. The devices of VMs and containers and the virtual IP are omitted. */
export const HostLinkSchema = z.object({
  name: HostTextSchema,
  type: z.enum(['ethernet', 'bond', 'vlan', 'bridge']),
  /** For a port of a bond, the address that it had before it joined. */
  macAddress: HostTextSchema,
  /** The address in a NIC's hardware. Virtual devices and some NICs have none. */
  permanentMacAddress: HostTextSchema.optional(),
  /** `down` means disabled. `no-carrier` means enabled without a link, as with an unplugged cable. */
  state: z.enum(['up', 'no-carrier', 'down']),
  /** Null if the driver does not report a speed. */
  speedMbps: z.number().nullable(),
  driver: HostTextSchema.nullable(),
  mtu: z.number(),
  maxMtu: z.number().nullable(),
  /** The bridge or bond that has this interface as a port. */
  master: HostTextSchema.nullable(),
  /** All global addresses, with their prefix lengths. */
  addresses: TextsSchema,
  /** The addresses that DHCP or a router advertisement assigned. */
  dynamicAddresses: TextsSchema,
  /** The routes of the main table, except those that the kernel derives from addresses. */
  routes: z
    .array(
      z.object({
        to: HostTextSchema,
        via: HostTextSchema.optional(),
        metric: z.number().optional(),
        isDynamic: z.boolean(),
      }),
    )
    .max(MAX_LIST_LENGTH),
  /** The IAID of the current DHCP lease, if the client ID contains one. */
  dhcpIaid: z.number().optional(),
  /** The servers and domains that a file of systemd-networkd sets. */
  dns: TextsSchema,
  searchDomains: TextsSchema,
  ntp: TextsSchema,
  /** The file with which systemd-networkd configures the interface. */
  networkFile: HostTextSchema.nullable(),
  vlan: z.object({ parent: HostTextSchema, vlanId: z.number() }).optional(),
  /** A stored report of 0.5.0 has only the mode and the hash policy. */
  bond: z
    .object({
      mode: HostTextSchema,
      hashPolicy: HostTextSchema,
      lacpRate: HostTextSchema.optional(),
      minLinks: z.number().optional(),
      primary: HostTextSchema.optional(),
      monitorIntervalMs: z.number().optional(),
      upDelayMs: z.number().optional(),
      downDelayMs: z.number().optional(),
      arpTargets: TextsSchema.optional(),
    })
    .optional(),
  /** The kernel's settings that a configuration cannot express, as phrases for display. */
  unsupported: z.array(HostTextSchema).max(MAX_UNSUPPORTED).optional(),
  /** `vlans` has the tagged VLANs of the ports. `hasGuests` is true if a VM or a container is attached. */
  bridge: z
    .object({ stp: z.boolean(), isVlanAware: z.boolean(), vlans: TextsSchema, hasGuests: z.boolean() })
    .optional(),
});
export type HostLink = z.infer<typeof HostLinkSchema>;

export const TrialIdSchema = z.string().regex(/^[\w-]{1,80}$/);

/** A change that the host reverts unless it is committed in time. */
export const NetworkTrialSchema = z.object({
  id: TrialIdSchema,
  /** True if no other host can verify the change, so that an administrator must confirm it. */
  needsConfirmation: z.boolean(),
  /** `confirmed` means that an administrator has confirmed the change, which is not yet committed. */
  phase: z.enum(['pending', 'confirmed', 'committed', 'reverted']),
  /** When the host reverts the change, by the host's clock. */
  expiresAt: z.iso.datetime(),
  /** `restart` is a restart of the host service, and `boot` one of the host. */
  revertCause: z.enum(['requested', 'failed', 'timeout', 'restart', 'boot']).optional(),
});
export type NetworkTrial = z.infer<typeof NetworkTrialSchema>;

export const HostNetworkReportSchema = z.object({
  links: z.array(HostLinkSchema).max(MAX_LINKS),
  /** The committed configuration. It does not include a pending trial. */
  config: HostNetworkConfigSchema,
  /** Identifies `config`, so that a change that was prepared for another configuration is rejected. */
  revision: HostTextSchema,
  /** The latest trial, if the host has had one. */
  trial: NetworkTrialSchema.nullable(),
  /** Why Quorate cannot change the network, the DNS servers or the NTP servers, for display. Null if it can. */
  readOnly: z.object({
    network: HostTextSchema.nullable(),
    dns: HostTextSchema.nullable(),
    ntp: HostTextSchema.nullable(),
  }),
});
export type HostNetworkReport = z.infer<typeof HostNetworkReportSchema>;

const address = z.union([z.ipv4(), z.ipv6()]);
export const NetworkProbeSchema = z.discriminatedUnion('kind', [
  /** Opens a new TCP connection. */
  z.object({ kind: z.literal('tcp'), address, port: z.number().int().min(1).max(65_535) }),
  /** Exchanges unfragmented packets of `mtu` bytes, or of the MTU of the outgoing interface if that is smaller. */
  z.object({ kind: z.literal('ping'), address, mtu: z.number().int().min(576).max(65_536) }),
  /** Resolves a gateway with ARP or neighbor discovery, which also works if the gateway ignores pings. */
  z.object({ kind: z.literal('gateway'), address }),
]);
export type NetworkProbe = z.infer<typeof NetworkProbeSchema>;

const trialInput = z.strictObject({ id: TrialIdSchema });

export const networkCalls = {
  observeNetwork: hostCall(z.strictObject({}), HostNetworkReportSchema, 30_000),
  /**
   * Starts a trial, and responds before it changes the first interface, because the change may interrupt the caller's
   * connection. A retry with the same ID returns the trial.
   */
  applyNetwork: hostCall(
    trialInput.extend({
      config: HostNetworkConfigSchema,
      baseRevision: HostTextSchema,
      needsConfirmation: z.boolean(),
      timeoutSeconds: z.number().min(0).max(900),
    }),
    NetworkTrialSchema,
    60_000,
  ),
  /** Waits until the trial is applied, and lists the problems that the host can detect without its peers. */
  verifyNetwork: hostCall(
    trialInput,
    z.object({
      trial: NetworkTrialSchema,
      /** The current state of all interfaces. Empty if the trial has finished. */
      links: z.array(HostLinkSchema).max(MAX_LINKS),
      problems: z.array(z.string().max(512)).max(MAX_PROBLEMS),
    }),
  ),
  /** Returns null for each probe that succeeded, and otherwise the reason for display. */
  probeNetwork: hostCall(
    z.strictObject({ probes: z.array(NetworkProbeSchema).max(MAX_PROBES) }),
    z.object({ failures: z.array(HostTextSchema.nullable()).max(MAX_PROBES) }),
  ),
  /** These operations return a trial that has already finished unchanged, so the caller must check its phase. */
  confirmNetwork: hostCall(trialInput, NetworkTrialSchema),
  commitNetwork: hostCall(trialInput, NetworkTrialSchema),
  revertNetwork: hostCall(trialInput, NetworkTrialSchema, 60_000),
};

/** Returns the address that a node's agent gives to other nodes. It can be a host name. */
export const nodeAddressCall = nodeCall('host.address', z.object({}), z.object({ address: HostTextSchema.nullable() }));

export const isTrialOpen = (trial: NetworkTrial | null): boolean =>
  trial?.phase === 'pending' || trial?.phase === 'confirmed';
