/** The shared types of the PKI package. Certificates and keys are PEM strings. */

/**
 * The leaf certificates of a replica: `peer` for etcd's peer connections, `replica` for requests to other replicas, and
 * `server` for the replica listener.
 */
export type CertKind = 'peer' | 'replica' | 'server';
/** The kinds of leaf certificates: those of a replica, and the client certificate of a node. */
export type LeafKind = CertKind | 'node';

export type KeyAndCert = { readonly certPem: string; readonly keyPem: string };

/** The cluster CA. `keyPem` is null on a replica that is not a voter yet. */
export type ClusterCa = {
  readonly certPem: string;
  readonly keyPem: string | null;
  /** The SHA-256 hash of the DER certificate, as `sha256:<64 hex digits>`. */
  readonly fingerprint: string;
  /** 16 hex digits, stored in the subject of the CA certificate as `O=quorate-<clusterId>`. */
  readonly clusterId: string;
  /** The start and the end of the validity period, in Unix milliseconds. */
  readonly validFromMs: number;
  readonly validToMs: number;
};

/** The identity that a leaf certificate is issued for. */
export type LeafSubject = {
  readonly kind: LeafKind;
  readonly clusterId: string;
  readonly generation: number;
  /** The start of the generation, in Unix milliseconds. Only the certificates of nodes contain it. */
  readonly generationSinceMs?: number | undefined;
  readonly memberName: string;
  /** DNS names and IP addresses. Peer certificates always include 127.0.0.1, ::1 and localhost as well. */
  readonly hosts: readonly string[];
};

/** The identity of a TLS peer whose certificate chain has been verified. */
export type PeerIdentity = {
  readonly kind: LeafKind;
  readonly clusterId: string;
  readonly generation: number;
  /** See `LeafSubject`. */
  readonly generationSinceMs?: number | undefined;
  readonly memberName: string;
  /** The SHA-256 hash of the DER SubjectPublicKeyInfo, in hexadecimal. */
  readonly publicKeySha256: string;
};

/** What a certificate may be used for. This determines its X.509 extensions. */
export type CertificateUse =
  /** A root CA (`isRoot`) may sign one level of issuing CAs. Any other CA may sign only leaf certificates. */
  | { readonly kind: 'ca'; readonly isRoot?: boolean }
  | { readonly kind: 'leaf'; readonly client: boolean; readonly server: boolean; readonly hosts: readonly string[] };

/** The fully resolved contents of a certificate, ready to be encoded and signed. */
export type CertificateContent = {
  /** The subject attributes. Each type is an object identifier, and each value is encoded as a UTF8String. */
  readonly subject: readonly { readonly type: string; readonly value: string }[];
  readonly publicKeyPem: string;
  /** Null for a self-signed certificate. */
  readonly issuerCertPem: string | null;
  readonly issuerKeyPem: string;
  /** The serial number in hexadecimal. */
  readonly serialNumber: string;
  readonly notBefore: Date;
  readonly notAfter: Date;
  readonly use: CertificateUse;
};
