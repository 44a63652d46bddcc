module tokens {
  var last: int
  var fence: int
  action init = all { last' = 0, fence' = 0 }
  action token(t: int): bool = all { t > last, last' = t, fence' = fence }
  action stored(t: int): bool = all { t >= fence, fence' = t, last' = last }
}
