/**
 * Replaces `node:tls`. A handshake exchanges the real certificates, and verifies their signatures and their dates by
 * the host's clock. Nothing is encrypted. Key usages, revocation lists and SNI have no model.
 */
import { X509Certificate } from 'node:crypto';
import type { EventEmitter } from 'node:events';
import https from 'node:https';
import tls, { type DetailedPeerCertificate } from 'node:tls';
import { type Address, connect, Socket, toAddress } from './net';
import { replace } from './unmodeled';

type Pem = string | Buffer | readonly (string | Buffer)[] | undefined;
type Credentials = { readonly cert?: Pem; readonly ca?: Pem; readonly rejectUnauthorized?: boolean };
type ClientOptions = Address &
  Credentials & {
    readonly socket?: Socket;
    readonly servername?: string;
    readonly secureContext?: Credentials;
    readonly checkServerIdentity?: typeof tls.checkServerIdentity;
    readonly pskCallback?: () => { readonly psk: Buffer };
  };
type Server = EventEmitter & Credentials & { readonly requestCert?: boolean; readonly pskCallback?: () => Buffer };

/** The messages of a handshake. The server speaks second, and may still reject the client's certificate afterward. */
type Hello = { readonly cert: Pem; readonly psk?: string };

type Chain = { readonly certificates: readonly X509Certificate[]; readonly peer: Partial<DetailedPeerCertificate> };

const chains = new Map<string, Chain>();
const paths = new Map<Chain, Map<Chain, readonly X509Certificate[] | null>>();

const parseChain = (pem: Pem): Chain => {
  const text = [pem ?? []].flat().join('\n');
  const cached = chains.get(text);
  if (cached !== undefined) return cached;
  const blocks = text.match(/-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g) ?? [];
  const certificates = blocks.map((block) => new X509Certificate(block));
  const objects = certificates.map((certificate) => certificate.toLegacyObject());
  for (const [index, object] of objects.entries())
    Object.assign(object, { issuerCertificate: objects[index + 1] ?? object });
  const chain = { certificates, peer: objects[0] ?? {} };
  chains.set(text, chain);
  return chain;
};

/** Returns the certificates from the leaf to a trusted root, or null if there is no such path. */
const findPath = (presented: Chain, trusted: Chain): readonly X509Certificate[] | null => {
  const extend = (path: readonly X509Certificate[]): readonly X509Certificate[] | null => {
    const last = path.at(-1);
    if (last === undefined) return null;
    const isIssuer = (issuer: X509Certificate) => last.checkIssued(issuer) && last.verify(issuer.publicKey);
    const root = trusted.certificates.find(isIssuer);
    if (root !== undefined) return [...path, root];
    const issuers = presented.certificates.filter((issuer) => !path.includes(issuer) && isIssuer(issuer));
    return issuers.map((issuer) => extend([...path, issuer])).find(Boolean) ?? null;
  };
  const cache = paths.get(presented) ?? new Map();
  if (!cache.has(trusted)) paths.set(presented, cache.set(trusted, extend(presented.certificates.slice(0, 1))));
  return cache.get(trusted);
};

/** Returns OpenSSL's error code for a chain that the current host does not accept, or null. */
const findChainProblem = (cert: Pem, ca: Pem): string | null => {
  const path = findPath(parseChain(cert), parseChain(ca));
  if (path === null) return 'UNABLE_TO_VERIFY_LEAF_SIGNATURE';
  if (path.some(({ validFrom }) => Date.now() < Date.parse(validFrom))) return 'CERT_NOT_YET_VALID';
  return path.some(({ validTo }) => Date.now() > Date.parse(validTo)) ? 'CERT_HAS_EXPIRED' : null;
};

const toError = (code: string): Error => Object.assign(new Error(`TLS handshake failed: ${code}`), { code });

const completeHandshake = (socket: Socket, peerCert: Pem, problem: string | null): void => {
  const getPeerCertificate = () => parseChain(peerCert).peer;
  Object.assign(socket, { authorized: problem === null, authorizationError: problem, getPeerCertificate });
  socket.release();
};

/** Accepts the arguments of `tls.connect`. */
export const connectTls = (...args: unknown[]): Socket => {
  const options: ClientOptions = toAddress(args);
  const { cert, ca } = options.secureContext ?? options;
  const { checkServerIdentity = tls.checkServerIdentity, rejectUnauthorized = true } = options;
  const socket = Object.assign(options.socket ?? connect(options), { encrypted: true, heldPackets: [] });
  const psk = options.pskCallback?.().psk.toString('hex');
  const sendHello = () => socket.endpoint.send({ message: { cert, psk } satisfies Hello });
  if (socket.connecting) socket.once('connect', sendHello);
  else sendHello();
  const failEarly = () => socket.destroy(toError('ECONNRESET'));
  socket.prependOnceListener('end', failEarly).once('message', (hello: Hello) => {
    socket.off('end', failEarly);
    const problem = psk === undefined ? findChainProblem(hello.cert, ca) : null;
    const name = options.servername || options.host || 'localhost';
    const checkName = () => checkServerIdentity(name, parseChain(hello.cert).peer as DetailedPeerCertificate);
    const error = rejectUnauthorized && psk === undefined && (problem === null ? checkName() : toError(problem));
    if (error) return void socket.destroy(error);
    completeHandshake(socket, hello.cert, problem);
    socket.emit('secureConnect');
  });
  return socket;
};

/** Runs the server's side of the handshake on a new connection. */
function acceptTls(this: Server, socket: Socket): void {
  Object.assign(socket, { encrypted: true, allowHalfOpen: false, heldPackets: [] });
  socket.on('error', () => undefined);
  socket.once('message', ({ cert, psk }: Hello) => {
    if (psk !== this.pskCallback?.().toString('hex')) return void socket.destroy();
    socket.endpoint.send({ message: { cert: this.cert } satisfies Hello, isLarge: true });
    const problem = this.requestCert ? findChainProblem(cert, this.ca) : null;
    if (problem !== null && this.rejectUnauthorized) return void socket.destroy();
    completeHandshake(socket, this.requestCert ? cert : undefined, problem);
    this.emit('secureConnection', socket);
  });
}

export const installTls = (): void => {
  const { on } = tls.Server.prototype;
  const { createServer } = tls;
  replace(tls.Server.prototype, {
    // The constructor of a TLS server adds this listener, which would start OpenSSL.
    on(this: tls.Server, event: string, listener: () => void) {
      return Reflect.apply(on, this, [event, listener.name === 'tlsConnectionListener' ? acceptTls : listener]);
    },
    setSecureContext(this: tls.Server, { cert, ca }: Credentials) {
      Object.assign(this, { cert, ca });
    },
  });
  replace(tls.Server.prototype, { addListener: tls.Server.prototype.on });
  replace(tls, {
    connect: connectTls,
    createSecureContext: (credentials: Credentials) => credentials,
    createServer: (options: tls.TlsOptions, onConnection?: () => void) =>
      Object.assign(createServer(options, onConnection), { pskCallback: options.pskCallback }),
    TLSSocket: { [Symbol.hasInstance]: (socket: unknown) => socket instanceof Socket && socket.encrypted },
  });
  replace(https.Agent.prototype, { createConnection: (options: ClientOptions) => connectTls(options) });
};
