import { createHash, X509Certificate } from 'node:crypto';
import { isIP } from 'node:net';
import type { Extension } from '@peculiar/asn1-x509';
import type { CertificateContent } from './api';
import { type Asn1, algorithmOf, loadAsn1, nameOf, publicKeyInfoOf, signContent, toArrayBuffer } from './asn1';

/** Writes a certificate in which a key on a curve takes part, the holder's or the signer's. DER. */
export const writeEcCertificate = async (content: CertificateContent): Promise<Buffer> => {
  const asn1 = await loadAsn1();
  const { AsnConvert } = asn1;
  const subject = nameOf(asn1, content.subject);
  const issuer =
    content.issuerCertPem === null
      ? null
      : AsnConvert.parse(new X509Certificate(content.issuerCertPem).raw, asn1.Certificate);
  const publicKey = publicKeyInfoOf(asn1, content.publicKeyPem);
  const signatureAlgorithm = algorithmOf(asn1, content.issuerKeyPem);
  const tbsCertificate = new asn1.TBSCertificate({
    version: asn1.Version.v3,
    serialNumber: toArrayBuffer(Buffer.from(content.serialNumber, 'hex')),
    signature: signatureAlgorithm,
    issuer: issuer?.tbsCertificate.subject ?? subject,
    validity: new asn1.Validity({ notBefore: content.notBefore, notAfter: content.notAfter }),
    subject,
    subjectPublicKeyInfo: publicKey,
    extensions: new asn1.Extensions([
      ...useExtensions(asn1, content.use),
      extension(asn1, asn1.id_ce_subjectKeyIdentifier, new asn1.SubjectKeyIdentifier(keyIdOf(publicKey))),
      extension(
        asn1,
        asn1.id_ce_authorityKeyIdentifier,
        new asn1.AuthorityKeyIdentifier({
          keyIdentifier: new asn1.KeyIdentifier(keyIdOf(issuer?.tbsCertificate.subjectPublicKeyInfo ?? publicKey)),
        }),
      ),
    ]),
  });
  const signatureValue = signContent(asn1, tbsCertificate, content.issuerKeyPem);
  return Buffer.from(
    AsnConvert.serialize(new asn1.Certificate({ tbsCertificate, signatureAlgorithm, signatureValue })),
  );
};

/** Method 1 of RFC 5280, 4.2.1.2, as node-forge and openssl have it. */
const keyIdOf = ({ subjectPublicKey }: { readonly subjectPublicKey: ArrayBuffer }): ArrayBuffer =>
  toArrayBuffer(createHash('sha1').update(Buffer.from(subjectPublicKey)).digest());

const useExtensions = (asn1: Asn1, use: CertificateContent['use']): Extension[] => {
  const { KeyUsageFlags } = asn1;
  if (use.kind === 'ca')
    return [
      critical(
        extension(
          asn1,
          asn1.id_ce_basicConstraints,
          new asn1.BasicConstraints({ cA: true, pathLenConstraint: use.isRoot ? 1 : 0 }),
        ),
      ),
      critical(
        extension(asn1, asn1.id_ce_keyUsage, new asn1.KeyUsage(KeyUsageFlags.keyCertSign | KeyUsageFlags.cRLSign)),
      ),
    ];
  const uses = [...(use.server ? [asn1.id_kp_serverAuth] : []), ...(use.client ? [asn1.id_kp_clientAuth] : [])];
  const hosts = use.hosts.map(
    (host) => new asn1.GeneralName(isIP(host) === 0 ? { dNSName: host } : { iPAddress: host }),
  );
  return [
    critical(extension(asn1, asn1.id_ce_basicConstraints, new asn1.BasicConstraints({ cA: false }))),
    critical(extension(asn1, asn1.id_ce_keyUsage, new asn1.KeyUsage(KeyUsageFlags.digitalSignature))),
    extension(asn1, asn1.id_ce_extKeyUsage, new asn1.ExtendedKeyUsage(uses)),
    ...(hosts.length === 0 ? [] : [extension(asn1, asn1.id_ce_subjectAltName, new asn1.SubjectAlternativeName(hosts))]),
  ];
};

/** Makes extensions that are not critical; `critical` says it of one. */
const extension = (asn1: Asn1, extnID: string, value: object): Extension =>
  new asn1.Extension({ extnID, extnValue: new asn1.OctetString(asn1.AsnConvert.serialize(value)) });

const critical = (one: Extension): Extension => Object.assign(one, { critical: true });
