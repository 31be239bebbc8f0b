// Property tests that compare the handwritten protobuf encoders and decoders with the generated code.

import { create, fromBinary, toBinary } from '@bufbuild/protobuf';
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import type { Compare, KeyValue, Op } from './api';
import { Event_EventType } from './gen/kv_pb';
import {
  Compare_CompareResult,
  Compare_CompareTarget,
  DeleteRangeRequestSchema,
  RangeRequestSchema,
  RangeResponseSchema,
  ResponseOpSchema,
  TxnRequestSchema,
  TxnResponseSchema,
  WatchResponseSchema,
} from './gen/rpc_pb';
import { keyBytes, keyText, prefixRange } from './key-range';
import { decodeRangeResult, decodeTxnResult, encodeTxn, type Txn } from './txn-wire';
import { decodeWatchMessage } from './watch-wire';

/** etcd's revisions and lease IDs have up to 63 bits. */
const long = fc.bigInt({ min: 0n, max: 2n ** 63n - 1n });
const key = fc.string({ minLength: 1, maxLength: 200, unit: 'binary' });
const value = fc.uint8Array({ maxLength: 400 });
const through = fc.option(key, { nil: undefined }).map((last) => (last === undefined ? {} : { through: last }));
const compare: fc.Arbitrary<Compare> = fc.oneof(
  fc.record({ kind: fc.constantFrom('create-revision' as const, 'mod-revision' as const), key, equals: long }),
  fc.record({
    kind: fc.constant('none-created-after' as const),
    prefix: key,
    revision: fc.bigInt({ min: 0n, max: 2n ** 63n - 2n }),
  }),
);
const op: fc.Arbitrary<Op> = fc.oneof(
  fc.record({ kind: fc.constant('put' as const), key, value, lease: long }),
  fc
    .tuple(fc.constantFrom('delete' as const, 'get' as const), key, through)
    .map(([kind, rawKey, to]) => ({ kind, key: rawKey, ...to })),
);
const txn: fc.Arbitrary<Txn> = fc.record({
  compares: fc.array(compare, { maxLength: 5 }),
  then: fc.array(op, { maxLength: 20 }),
  otherwise: fc.array(op, { maxLength: 5 }),
});
const keyValue: fc.Arbitrary<KeyValue> = fc.record({
  key,
  value,
  createRevision: long,
  modRevision: long,
  lease: long,
});

/** Decodes a transaction with the generated code. */
const readTxn = (bytes: Uint8Array): Txn => {
  const { compare: compares, success, failure } = fromBinary(TxnRequestSchema, new Uint8Array(bytes));
  return {
    compares: compares.map(({ key: rawKey, target, targetUnion, result, rangeEnd }) => {
      if (result === Compare_CompareResult.LESS) {
        expect([target, rangeEnd]).toEqual([Compare_CompareTarget.CREATE, prefixRange(keyText(rawKey)).rangeEnd]);
        return {
          kind: 'none-created-after' as const,
          prefix: keyText(rawKey),
          revision: (targetUnion.value ?? 0n) - 1n,
        };
      }
      const kind = target === Compare_CompareTarget.CREATE ? ('create-revision' as const) : ('mod-revision' as const);
      return { kind, key: keyText(rawKey), equals: typeof targetUnion.value === 'bigint' ? targetUnion.value : -1n };
    }),
    then: success.map(({ request }) => toOp(request)),
    otherwise: failure.map(({ request }) => toOp(request)),
  };
};

type WireOp = ReturnType<typeof fromBinary<typeof TxnRequestSchema>>['success'][number]['request'];
const toOp = (request: WireOp): Op => {
  if (request.case === 'requestPut')
    return { kind: 'put', key: keyText(request.value.key), value: request.value.value, lease: request.value.lease };
  if (request.case !== 'requestRange' && request.case !== 'requestDeleteRange')
    throw new Error('an operation that we never send');
  // The generated DeleteRangeRequest has no `range_end`. RangeRequest uses the same field number, so decode it as that.
  const asRange =
    request.case === 'requestRange'
      ? request.value
      : fromBinary(RangeRequestSchema, toBinary(DeleteRangeRequestSchema, request.value));
  const { key: first, rangeEnd } = asRange;
  const end = rangeEnd.length === 0 ? {} : { through: keyText(rangeEnd.subarray(0, -1)) };
  if (request.case === 'requestRange') expect(request.value.limit).toBe(rangeEnd.length === 0 ? 0n : 1n);
  return { kind: request.case === 'requestRange' ? 'get' : 'delete', key: keyText(first), ...end };
};

const wireKeyValue = (kv: KeyValue) => ({ ...kv, key: keyBytes(kv.key), version: 3n });

describe('encodeTxn', () => {
  it('produces bytes that the generated code decodes to the same transaction', async () => {
    await fc.assert(
      fc.property(txn, (sent) => {
        expect(readTxn(encodeTxn(sent))).toEqual(sent);
      }),
    );
  });

  it('encodes an empty transaction as zero bytes', () => {
    expect(encodeTxn({ compares: [], then: [], otherwise: [] })).toHaveLength(0);
    expect(fromBinary(RangeRequestSchema, new Uint8Array()).limit).toBe(0n);
  });
});

describe('decodeTxnResult', () => {
  const header = (revision: bigint) => ({ clusterId: 2n ** 63n + 5n, memberId: 7n, revision, raftTerm: 9n });

  it('returns the revision and the first key of each get, in order', async () => {
    await fc.assert(
      fc.property(
        fc.array(fc.option(keyValue, { nil: null }), { maxLength: 8 }),
        long,
        fc.boolean(),
        (found, revision, succeeded) => {
          const gets: Op[] = found.flatMap((): Op[] => [
            { kind: 'put', key: 'a', value: new Uint8Array() },
            { kind: 'get', key: 'b' },
          ]);
          const responses = found.flatMap((kv) => [
            // The generated code has no field for a put response, so an empty ResponseOp stands in for it.
            create(ResponseOpSchema),
            create(ResponseOpSchema, {
              response: { case: 'responseRange', value: { kvs: kv === null ? [] : [wireKeyValue(kv)], count: 1n } },
            }),
          ]);
          const bytes = toBinary(
            TxnResponseSchema,
            create(TxnResponseSchema, { header: header(revision), succeeded, responses }),
          );
          const branches = succeeded ? { then: gets, otherwise: [] } : { then: [], otherwise: gets };
          expect(decodeTxnResult(bytes, branches)).toEqual({ succeeded, revision, gets: found });
        },
      ),
    );
  });

  it('rejects a truncated or malformed message', () => {
    const bytes = toBinary(TxnResponseSchema, create(TxnResponseSchema, { header: header(300n), succeeded: true }));
    expect(() => decodeTxnResult(bytes.subarray(0, 4), { then: [], otherwise: [] })).toThrow(RangeError);
    expect(() => decodeTxnResult(Uint8Array.of(0x23), { then: [], otherwise: [] })).toThrow('unknown wire type 3');
  });
});

describe('decodeRangeResult', () => {
  it('decodes what the generated code encodes', async () => {
    await fc.assert(
      fc.property(fc.array(keyValue, { maxLength: 10 }), long, long, fc.boolean(), (kvs, revision, count, more) => {
        const message = create(RangeResponseSchema, { header: { revision }, kvs: kvs.map(wireKeyValue), count, more });
        expect(decodeRangeResult(toBinary(RangeResponseSchema, message))).toMatchObject({ kvs, revision, count, more });
      }),
    );
  });
});

describe('decodeWatchMessage', () => {
  it('decodes what the generated code encodes', async () => {
    const event = fc.record({ kind: fc.constantFrom('put' as const, 'delete' as const), kv: keyValue });
    const flags = fc.record({
      created: fc.boolean(),
      canceled: fc.boolean(),
      fragment: fc.boolean(),
      cancelReason: fc.string({ unit: 'binary' }),
    });
    await fc.assert(
      fc.property(fc.array(event, { maxLength: 10 }), flags, long, long, (events, rest, revision, compactRevision) => {
        const wireEvents = events.map(({ kind, kv }) => ({
          type: kind === 'delete' ? Event_EventType.DELETE : Event_EventType.PUT,
          kv: wireKeyValue(kv),
        }));
        const message = create(WatchResponseSchema, {
          ...rest,
          header: { revision },
          compactRevision,
          events: wireEvents,
        });
        expect(decodeWatchMessage(toBinary(WatchResponseSchema, message))).toEqual({
          ...rest,
          revision,
          compactRevision,
          events,
        });
      }),
    );
  });
});
