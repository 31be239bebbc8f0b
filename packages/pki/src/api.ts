/** Shapes of the PKI room. PEM everywhere. */

/** Those that a replica has. */
export type CertKind = 'peer' | 'replica' | 'server';
export type LeafKind = CertKind | 'node';

export type KeyAndCert = { readonly certPem: string; readonly keyPem: string };

/** The cluster CA. `keyPem` is null on a replica that is not a voter yet. */
export type ClusterCa = {
  readonly certPem: string;
  readonly keyPem: string | null;
  /** sha256:<64 hex digits> of the DER certificate. */
  readonly fingerprint: string;
  /** 16 hex digits, carried in the subject of the CA certificate: O=quorate-<clusterId>. */
  readonly clusterId: string;
  /** When it begins and ends to hold, milliseconds since the epoch. */
  readonly validFromMs: number;
  readonly validToMs: number;
};

/** What a leaf says about its holder. */
export type LeafSubject = {
  readonly kind: LeafKind;
  readonly clusterId: string;
  readonly generation: number;
  readonly memberName: string;
  /** DNS names and IP addresses; 127.0.0.1, ::1 and localhost are always added to peer leaves. */
  readonly hosts: readonly string[];
};

/** Who presented a certificate on the replica listener, once the chain is verified. */
export type PeerIdentity = {
  readonly kind: LeafKind;
  readonly clusterId: string;
  readonly generation: number;
  readonly memberName: string;
  /** SHA-256 (hex) of the DER SubjectPublicKeyInfo. */
  readonly publicKeySha256: string;
};

export type CertificateUse =
  /** `isRoot`: it may sign CAs, which sign leaves; else leaves alone. */
  | { readonly kind: 'ca'; readonly isRoot?: boolean }
  | { readonly kind: 'leaf'; readonly client: boolean; readonly server: boolean; readonly hosts: readonly string[] };

/** What stands in a certificate, worked out to the last value: a library only has to write it down. */
export type CertificateContent = {
  /** Types are object identifiers; each value is a UTF8String of its own. */
  readonly subject: readonly { readonly type: string; readonly value: string }[];
  readonly publicKeyPem: string;
  /** Null: the certificate's own key signs it. */
  readonly issuerCertPem: string | null;
  readonly issuerKeyPem: string;
  /** Hexadecimal. */
  readonly serialNumber: string;
  readonly notBefore: Date;
  readonly notAfter: Date;
  readonly use: CertificateUse;
};
