import type {
  DescMessage,
  DescMethodBiDiStreaming,
  DescMethodUnary,
  MessageInitShape,
  MessageShape,
} from '@bufbuild/protobuf';

/**
 * The interface through which the etcd client makes gRPC calls to one member. A transport never retries. All failures,
 * including aborts, are AppErrors (see `errors.ts`).
 */
export type Transport = {
  /** Makes a unary call. The request is sent at most once. */
  readonly unary: <I extends DescMessage, O extends DescMessage>(
    method: DescMethodUnary<I, O>,
    input: MessageInitShape<I>,
    call: UnaryCall,
  ) => Promise<MessageShape<O>>;
  /** Like `unary`, but takes an encoded request and returns the encoded response. */
  readonly bytes: (method: MethodName, request: Uint8Array, call: UnaryCall) => Promise<Uint8Array>;
  /** Opens a bidirectional stream, which ends when iteration stops, `cancel` is called or the signal aborts. */
  readonly stream: <I extends DescMessage, O extends DescMessage>(
    method: DescMethodBiDiStreaming<I, O>,
    call: StreamCall,
  ) => MessageStream<MessageInitShape<I>, MessageShape<O>>;
  /** Like `stream`, but with a custom decoder for responses. */
  readonly streamWithDecoder: <I extends DescMessage, O extends DescMessage, T>(
    method: DescMethodBiDiStreaming<I, O>,
    call: StreamCall,
    decode: (bytes: Uint8Array) => T,
  ) => MessageStream<MessageInitShape<I>, T>;
  /** Fails all open calls with ETCD_UNAVAILABLE and closes the connection. Idempotent. */
  readonly close: () => void;
};

export type MethodName = { readonly name: string; readonly parent: { readonly typeName: string } };

/** Whether a call can modify the cluster. This determines the error code for an unknown outcome. */
export type Effect = 'read' | 'write';

export type UnaryCall = {
  readonly signal: AbortSignal | undefined;
  /** The timeout of this attempt, which is also sent to etcd. */
  readonly timeoutMs: number;
  readonly effect: Effect;
  /** Makes etcd reject the call immediately if it has no leader, instead of waiting for its own timeout. */
  readonly requireLeader: boolean;
};

/** Like `UnaryCall`, but a stream without `timeoutMs` has no deadline. */
export type StreamCall = Omit<UnaryCall, 'timeoutMs'> & { readonly timeoutMs?: number | undefined };

export type MessageStream<I, O> = {
  readonly send: (message: I) => void;
  /** Can be iterated only once. Flow control keeps unread messages in etcd instead of buffering them here. */
  readonly messages: AsyncIterable<O>;
  readonly cancel: () => void;
};
