/**
 * Builds and parses the subject names of certificates. Every subject has `O=quorate-<clusterId>`, plus:
 *
 * - cluster CA: `CN=Quorate cluster CA`, and `OU=root` if it signs issuing CAs
 * - issuing CA: `CN=Quorate issuing CA`, `OU=<memberName>`
 * - peer: `CN=quorate-<clusterId>-g<generation>`, `OU=peer-g<generation>`, `UID=<memberName>`
 * - replica: `CN=<memberName>`, `OU=replica-g<generation>`
 * - server: `CN=<memberName>`, `OU=server-g<generation>`
 * - node: `CN=Quorate node`, `OU=node-g<generation>-t<generationSinceMs>`, `UID=<node name>`
 *
 * The first generation has no start time, so its nodes have `OU=node-g1`.
 *
 * etcd compares a peer's CN with `--peer-cert-allowed-cn`, so the CN must be the same for all members of a generation
 * and differ between generations. The member name is therefore stored in UID. A node's name is also stored in UID,
 * because the node chooses that name and must never be able to obtain the peer CN.
 */
import type { X509Certificate } from 'node:crypto';
import type { LeafKind, LeafSubject } from './types';

export const CA_COMMON_NAME = 'Quorate cluster CA';
export const ISSUER_COMMON_NAME = 'Quorate issuing CA';
export const NODE_COMMON_NAME = 'Quorate node';
export const ROOT_UNIT = 'root';
const ORGANIZATION_PATTERN = /^quorate-([0-9a-f]{16})$/;
const UNIT_PATTERN = /^(peer|replica|server|node)-g([1-9]\d{0,8})(?:-t(\d{1,15}))?$/;

type LeafUnit = Pick<LeafSubject, 'kind' | 'generation' | 'generationSinceMs'>;

/** Returns the O attribute for the certificates of a cluster. */
export const formatOrganization = (clusterId: string): string => `quorate-${clusterId}`;
/** Returns the OU attribute of a leaf, such as `peer-g3`. */
export const formatOrganizationalUnit = ({ kind, generation, generationSinceMs }: LeafUnit): string =>
  `${kind}-g${generation}${generationSinceMs === undefined ? '' : `-t${generationSinceMs}`}`;

/** Returns the CN that etcd requires of its peers (`--peer-cert-allowed-cn`). */
export const peerCommonName = (clusterId: string, generation: number): string => `quorate-${clusterId}-g${generation}`;

/** Returns the cluster ID in a CA or leaf certificate, or null if it is not a Quorate certificate. */
export const getCertificateClusterId = (certificate: X509Certificate): string | null =>
  ORGANIZATION_PATTERN.exec(parseSubject(certificate).O ?? '')?.[1] ?? null;

/** Returns true if this CA is a cluster's root CA, which may sign issuing CAs. */
export const isRootCa = (ca: X509Certificate): boolean => parseSubject(ca).OU === ROOT_UNIT;

/** Parses the kind and generation from the OU of a leaf. Returns null if the OU has another format. */
export const parseOrganizationalUnit = (organizationalUnit: string | undefined): LeafUnit | null => {
  const match = UNIT_PATTERN.exec(organizationalUnit ?? '');
  if (match === null) return null;
  const unit = { kind: match[1] as LeafKind, generation: Number(match[2]) };
  return match[3] === undefined ? unit : { ...unit, generationSinceMs: Number(match[3]) };
};

/** Returns the subject attributes by name. Repeated attributes are omitted, because Quorate never issues them. */
export const parseSubject = (certificate: X509Certificate): Readonly<Record<string, string>> => {
  const entries = certificate.subject.split('\n').map((line) => {
    const separator = line.indexOf('=');
    return [line.slice(0, separator), line.slice(separator + 1)] as const;
  });
  return Object.fromEntries(entries.filter(([name]) => entries.filter(([other]) => other === name).length === 1));
};

/**
 * Derives the serial number of a node certificate from its key. All certificates of a node therefore have the same
 * serial number, and revoking it also revokes earlier and renewed certificates.
 */
export const nodeSerial = (publicKeySha256: string): string => `4${publicKeySha256.slice(0, 31)}`;
