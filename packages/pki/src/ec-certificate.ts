import { createHash, X509Certificate } from 'node:crypto';
import { isIP } from 'node:net';
import type { Extension } from '@peculiar/asn1-x509';
import {
  type Asn1,
  getSignatureAlgorithm,
  loadAsn1,
  signContent,
  toArrayBuffer,
  toDistinguishedName,
  toPublicKeyInfo,
} from './asn1';
import type { CertificateContent } from './types';

/** Encodes and signs a certificate. Returns DER. */
export const encodeEcCertificate = async (content: CertificateContent): Promise<Buffer> => {
  const asn1 = await loadAsn1();
  const { AsnConvert } = asn1;
  const subject = toDistinguishedName(asn1, content.subject);
  const issuer =
    content.issuerCertPem === null
      ? null
      : AsnConvert.parse(new X509Certificate(content.issuerCertPem).raw, asn1.Certificate);
  const publicKey = toPublicKeyInfo(asn1, content.publicKeyPem);
  const signatureAlgorithm = getSignatureAlgorithm(asn1, content.issuerKeyPem);
  const tbsCertificate = new asn1.TBSCertificate({
    version: asn1.Version.v3,
    serialNumber: toArrayBuffer(Buffer.from(content.serialNumber, 'hex')),
    signature: signatureAlgorithm,
    issuer: issuer?.tbsCertificate.subject ?? subject,
    validity: new asn1.Validity({ notBefore: content.notBefore, notAfter: content.notAfter }),
    subject,
    subjectPublicKeyInfo: publicKey,
    extensions: new asn1.Extensions([
      ...buildUsageExtensions(asn1, content.use),
      buildExtension(
        asn1,
        asn1.id_ce_subjectKeyIdentifier,
        new asn1.SubjectKeyIdentifier(computeKeyIdentifier(publicKey)),
      ),
      buildExtension(
        asn1,
        asn1.id_ce_authorityKeyIdentifier,
        new asn1.AuthorityKeyIdentifier({
          keyIdentifier: new asn1.KeyIdentifier(
            computeKeyIdentifier(issuer?.tbsCertificate.subjectPublicKeyInfo ?? publicKey),
          ),
        }),
      ),
    ]),
  });
  const signatureValue = signContent(asn1, tbsCertificate, content.issuerKeyPem);
  return Buffer.from(
    AsnConvert.serialize(new asn1.Certificate({ tbsCertificate, signatureAlgorithm, signatureValue })),
  );
};

/** Computes a key identifier with method 1 of RFC 5280, 4.2.1.2, as OpenSSL does. */
const computeKeyIdentifier = ({ subjectPublicKey }: { readonly subjectPublicKey: ArrayBuffer }): ArrayBuffer =>
  toArrayBuffer(createHash('sha1').update(Buffer.from(subjectPublicKey)).digest());

const buildUsageExtensions = (asn1: Asn1, use: CertificateContent['use']): Extension[] => {
  const { KeyUsageFlags } = asn1;
  if (use.kind === 'ca')
    return [
      markCritical(
        buildExtension(
          asn1,
          asn1.id_ce_basicConstraints,
          new asn1.BasicConstraints({ cA: true, pathLenConstraint: use.isRoot ? 1 : 0 }),
        ),
      ),
      markCritical(
        buildExtension(asn1, asn1.id_ce_keyUsage, new asn1.KeyUsage(KeyUsageFlags.keyCertSign | KeyUsageFlags.cRLSign)),
      ),
    ];
  const keyPurposes = [...(use.server ? [asn1.id_kp_serverAuth] : []), ...(use.client ? [asn1.id_kp_clientAuth] : [])];
  const hosts = use.hosts.map(
    (host) => new asn1.GeneralName(isIP(host) === 0 ? { dNSName: host } : { iPAddress: host }),
  );
  return [
    markCritical(buildExtension(asn1, asn1.id_ce_basicConstraints, new asn1.BasicConstraints({ cA: false }))),
    markCritical(buildExtension(asn1, asn1.id_ce_keyUsage, new asn1.KeyUsage(KeyUsageFlags.digitalSignature))),
    buildExtension(asn1, asn1.id_ce_extKeyUsage, new asn1.ExtendedKeyUsage(keyPurposes)),
    ...(hosts.length === 0
      ? []
      : [buildExtension(asn1, asn1.id_ce_subjectAltName, new asn1.SubjectAlternativeName(hosts))]),
  ];
};

/** Builds a non-critical extension. Pass the result to `markCritical` to make it critical. */
const buildExtension = (asn1: Asn1, extnID: string, value: object): Extension =>
  new asn1.Extension({ extnID, extnValue: new asn1.OctetString(asn1.AsnConvert.serialize(value)) });

const markCritical = (target: Extension): Extension => Object.assign(target, { critical: true });
