/** The constants and encodings of the NBD protocol that the client and the server share, from `doc/proto.md` of NBD. */

export const MAGIC = {
  greeting: 'NBDMAGIC',
  option: 'IHAVEOPT',
  optionReply: Buffer.from('0003e889045565a9', 'hex'),
  request: 0x25609513,
  simpleReply: 0x67446698,
  structuredReply: 0x668e33ef,
};
export const FIXED_NEWSTYLE = 1;
export const OPTION = { exportName: 1, abort: 2, info: 6, go: 7, structuredReply: 8, setMetaContext: 10 };
export const OPTION_REPLY = { ack: 1, info: 3, metaContext: 4, firstError: 2 ** 31 };
export const INFO_EXPORT = 0;
export const COMMAND = { read: 0, write: 1, disconnect: 2, flush: 3, blockStatus: 7 };
export const CHUNK = { none: 0, data: 1, blockStatus: 5, firstError: 2 ** 15 };
export const CHUNK_FLAG_DONE = 1;
export const ALLOCATION_CONTEXT = 'base:allocation';
export const STATE_ZERO = 2;

export const uint32 = (value: number): Buffer => {
  const bytes = Buffer.alloc(4);
  bytes.writeUInt32BE(value);
  return bytes;
};

/** Prefixes bytes with their length, as a 32-bit number. */
export const withLength = (bytes: Buffer): Buffer => Buffer.concat([uint32(bytes.length), bytes]);
