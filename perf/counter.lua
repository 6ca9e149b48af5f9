#!lua name=counter
-- examples/typescript/counter with an idempotency key, as a function of Redis: FCALL add 2 COUNTER IDEMPOTENCY-KEY AMOUNT.
-- Like maroon, it stores the result for a day, and returns that to a retry.
redis.register_function('add', function(keys, arguments)
  local stored = redis.call('GET', keys[2])
  if stored then
    return tonumber(stored)
  end
  local value = redis.call('INCRBY', keys[1], arguments[1])
  redis.call('SET', keys[2], value, 'EX', 86400)
  return value
end)
