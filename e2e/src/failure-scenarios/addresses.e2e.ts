import { describeTopic } from './describe-topic';
import { addresses } from './topics/addresses';

describeTopic(addresses);
